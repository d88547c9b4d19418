//! Posted forms. A handler gets a form only if it has the session's token.

use std::ops::Deref;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{FromRequest, Request};
use bytes::{Bytes, BytesMut};
use futures::StreamExt as _;
use http::StatusCode;
use http::header::CONTENT_TYPE;
use multer::{Constraints, Multipart, SizeLimit};
use warifu_pages::forms::is_same_secret;
use warifu_pages::{Text, text};
use zeroize::{Zeroize as _, Zeroizing};

use crate::failure::Failure;
use crate::fields::Fields;
use crate::page::{Page, TOKEN_FIELD};

/// A form from one of the console's own pages.
pub(crate) struct PostedForm {
    fields: Fields,
    pub(crate) files: Vec<Upload>,
}

/// A file that the officer chose.
#[derive(Clone)]
pub(crate) struct Upload {
    /// The name of the form's field.
    pub(crate) field: String,
    /// The file's name, for messages. It is never used as a path.
    pub(crate) name: String,
    pub(crate) bytes: Vec<u8>,
}

impl PostedForm {
    /// Returns the file of a field.
    pub(crate) fn file(&self, field: &str) -> Result<&Upload, Failure> {
        self.files.iter().find(|file| file.field == field).ok_or_else(no_file)
    }
}

impl Deref for PostedForm {
    type Target = Fields;

    fn deref(&self) -> &Fields {
        &self.fields
    }
}

impl<S: Sync> FromRequest<S> for PostedForm {
    type Rejection = Failure;

    async fn from_request(request: Request, _: &S) -> Result<Self, Failure> {
        let (parts, body) = request.into_parts();
        let content_type = parts.headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
        let form = match multer::parse_boundary(content_type) {
            Ok(boundary) => read_files(body, boundary).await?,
            Err(_) => Self { fields: read_fields(body).await?, files: Vec::new() },
        };
        let expected = parts.extensions.get::<Page>().map(|page| page.form_token.as_str());
        if expected.is_some_and(|expected| is_same_secret(expected, form.raw(TOKEN_FIELD))) {
            return Ok(form);
        }
        let text = text!(
            "このフォームは現在のコンソールのものではありません。何も実行していません。ページを開き直してください。",
            "This form does not come from the current console session. Nothing was done. Open the page again.",
        );
        Err(Failure { status: StatusCode::FORBIDDEN, ..Failure::input(text) })
    }
}

pub(crate) fn no_file() -> Failure {
    Failure::input(text!("ファイルを選択してください。", "Choose a file."))
}

async fn read_fields(body: Body) -> Result<Fields, Failure> {
    // A buffer that grew would leave a copy behind.
    let mut whole = Zeroizing::new(Vec::with_capacity(FIELDS_BYTES_MAX));
    let mut chunks = body.into_data_stream();
    while let Some(chunk) = chunks.next().await {
        let chunk = chunk.map_err(Failure::other)?;
        if whole.len() + chunk.len() > FIELDS_BYTES_MAX {
            return Err(too_large(text!("入力が長すぎます。", "The input is too long.")));
        }
        whole.extend_from_slice(&chunk);
        tokio::spawn(wipe(chunk));
    }
    Ok(Fields::parse(&whole))
}

/// Zeroizes a part of the connection's read buffer, which becomes possible when the connection closes. The router closes
/// it after every form.
async fn wipe(mut chunk: Bytes) -> Option<BytesMut> {
    for _ in 0..WIPE_TRIES {
        match chunk.try_into_mut() {
            Ok(mut own) => {
                own[..].zeroize();
                return Some(own);
            }
            Err(shared) => chunk = shared,
        }
        tokio::time::sleep(WIPE_PAUSE).await;
    }
    None
}

async fn read_files(body: Body, boundary: String) -> Result<PostedForm, Failure> {
    let limits = Constraints::new().size_limit(SizeLimit::new().whole_stream(UPLOAD_MIB_MAX << 20));
    let mut parts = Multipart::with_constraints(body.into_data_stream(), boundary, limits);
    let too_much = || {
        too_large(text!(
            "一度に送れるのは {PARTS_MAX} ファイル、合計 {UPLOAD_MIB_MAX} MiB までです。分けて送ってください。",
            "One upload takes at most {PARTS_MAX} files and {UPLOAD_MIB_MAX} MiB. Send the files in parts.",
        ))
    };
    let failed = |error: multer::Error| match error {
        multer::Error::StreamSizeExceeded { .. } => too_much(),
        error => Failure::other(error),
    };
    let mut form = PostedForm { fields: Fields::default(), files: Vec::new() };
    for _ in 0..=PARTS_MAX {
        let Some(part) = parts.next_field().await.map_err(failed)? else { return Ok(form) };
        let (field, name) = (part.name().unwrap_or_default().to_owned(), part.file_name().map(str::to_owned));
        let bytes = part.bytes().await.map_err(failed)?;
        match name {
            None => form.fields.set(&field, &String::from_utf8_lossy(&bytes)),
            // Browsers send this for a field in which no file was chosen.
            Some(name) if name.is_empty() => {}
            Some(name) => form.files.push(Upload { field, name, bytes: bytes.to_vec() }),
        }
    }
    Err(too_much())
}

fn too_large(text: Text) -> Failure {
    Failure { status: StatusCode::PAYLOAD_TOO_LARGE, ..Failure::input(text) }
}

/// The longest passphrase or note, percent-encoded, fits several times.
const FIELDS_BYTES_MAX: usize = 16 * 1024;
/// More than a list of 100,000 holders, or a signed document, needs.
const UPLOAD_MIB_MAX: u64 = 64;
/// Files and fields of one form.
const PARTS_MAX: usize = 20_000;
/// A minute in all, which is longer than a token takes to check its PIN.
const WIPE_TRIES: u32 = 600;
const WIPE_PAUSE: Duration = Duration::from_millis(100);

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_read_buffer_is_zeroized_once_the_connection_has_let_go_of_it() {
        let mut connection = BytesMut::from("passphrase=correct+horse and the rest of the buffer");
        let wiping = tokio::spawn(wipe(connection.split_to(24).freeze()));
        tokio::task::yield_now().await;
        assert!(!wiping.is_finished());
        drop(connection);
        assert_eq!(wiping.await.expect("no panic").as_deref(), Some(&[0; 24][..]));
    }
}
