//! JSON schemas of values that serialize as one string. All other schemas are derived at their types.

use std::borrow::Cow;

use utoipa::openapi::{ObjectBuilder, RefOr, Schema, Type};
use utoipa::{PartialSchema, ToSchema};

use crate::{
    Blob, BootId, CeremonyId, CertificateHash, Challenge, ClusterId, CredentialId, DocumentDigest, EncodedPoint,
    OrderId, Period, PublicKey, SessionId, Sha256, SpkiHash, StopId, StoreId, TerminalId,
};

macro_rules! texts {
    ($($name:literal, $description:literal, $pattern:literal: $($type:ty),+;)+) => {$($(
        impl PartialSchema for $type {
            fn schema() -> RefOr<Schema> {
                ObjectBuilder::new().schema_type(Type::String).description(Some($description)).pattern(Some($pattern)).into()
            }
        }

        impl ToSchema for $type {
            fn name() -> Cow<'static, str> {
                Cow::Borrowed($name)
            }
        }
    )+)+};
}

texts! {
    "Id16", "A 16-byte identifier in lower-case hexadecimal.", "^[0-9a-f]{32}$":
        BootId, CeremonyId, CredentialId, OrderId, StoreId, TerminalId;
    "Id32", "A hash or another 32-byte value in lower-case hexadecimal.", "^[0-9a-f]{64}$":
        CertificateHash, Challenge, ClusterId, DocumentDigest, EncodedPoint, SessionId, Sha256, SpkiHash, StopId;
    "Base64", "Bytes in padded base64.", "^([A-Za-z0-9+/]{4})*([A-Za-z0-9+/][AQgw]==|[A-Za-z0-9+/]{2}[AEIMQUYcgkosw048]=)?$":
        Blob;
    "Period", "A calendar month in UTC.", "^[0-9]{4}-(0[1-9]|1[0-2])$":
        Period;
    "PublicKey", "A public key: its algorithm and its bytes in lower-case hexadecimal. Points on NIST curves are uncompressed.",
    "^(ed25519:[0-9a-f]{64}|p256:04[0-9a-f]{128}|p384:04[0-9a-f]{192})$":
        PublicKey;
}
