//! The version type of the releases up to 0.3.0. Programs may match it exhaustively, so it gains no variant.

use http::HeaderValue;

use super::InterfaceVersion;

/// The last version that [`ApiVersion`] can name.
pub const API_VERSION: ApiVersion = ApiVersion::V3;

/// One of the first three versions. New programs use [`InterfaceVersion`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ApiVersion {
    /// [`InterfaceVersion::V1`].
    V1,
    /// [`InterfaceVersion::V2`].
    V2,
    /// [`InterfaceVersion::V3`].
    V3,
}

impl ApiVersion {
    /// As [`InterfaceVersion::asked_for`], but later versions count as the third.
    #[must_use]
    pub fn asked_for(header: &HeaderValue) -> Option<Self> {
        InterfaceVersion::asked_for(header).map(|version| match version {
            InterfaceVersion::V1 => Self::V1,
            InterfaceVersion::V2 => Self::V2,
            _ => Self::V3,
        })
    }

    /// As [`InterfaceVersion::in_frames`].
    #[must_use]
    pub const fn in_frames(self) -> u8 {
        self as u8 + 1
    }

    /// As [`InterfaceVersion::number`].
    #[must_use]
    pub const fn number(self) -> u16 {
        self as u16 + 1
    }
}
