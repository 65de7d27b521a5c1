//! Lists unfinished multipart uploads, which stores do in different ways.
//!
//! - MinIO takes the prefix for a whole key, and finds nothing below a folder. Without a prefix it names all uploads of the bucket, in one page.
//! - SeaweedFS orders uploads by id, and takes a key marker as a filter. Only its own markers lead to the next page.

use super::{classify::classify, not_s3};
use crate::store::{ErrorClass, ObjectError, Response, Upload};
use aws_sdk_s3::Client;

pub(super) async fn list_uploads(
    client: &Client,
    bucket: &str,
    prefix: &str,
    after: Option<Upload>,
    what: &str,
) -> Result<Response, ObjectError> {
    let (mut uploads, next) = page(client, bucket, prefix, after.as_ref(), what).await?;
    if uploads.is_empty() && next.is_none() && after.is_none() && !prefix.is_empty() {
        match page(client, bucket, "", None, what).await {
            Ok((all, _)) => uploads = all,
            // A policy may allow only our prefix.
            Err(error) if error.class == ErrorClass::AccessDenied => {}
            Err(error) => return Err(error),
        }
    }
    uploads.retain(|upload| upload.key.starts_with(prefix));
    Ok(Response::Uploads { uploads, next })
}

/// The uploads of one page, and the marker of the next.
async fn page(
    client: &Client,
    bucket: &str,
    prefix: &str,
    after: Option<&Upload>,
    what: &str,
) -> Result<(Vec<Upload>, Option<Upload>), ObjectError> {
    let given = |text: &str| (!text.is_empty()).then(|| text.to_owned());
    let list = client.list_multipart_uploads().bucket(bucket).set_prefix(given(prefix));
    let list = list.set_key_marker(after.and_then(|after| given(&after.key)));
    let list = list.set_upload_id_marker(after.and_then(|after| given(&after.upload)));
    let output = list.send().await.map_err(|error| classify(&error, what))?;
    let found = output.uploads.unwrap_or_default().into_iter();
    let uploads: Vec<Upload> = found.filter_map(|upload| Some(Upload { key: upload.key?, upload: upload.upload_id? })).collect();
    if output.is_truncated != Some(true) {
        return Ok((uploads, None));
    }
    let marker = Upload { key: output.next_key_marker.unwrap_or_default(), upload: output.next_upload_id_marker.unwrap_or_default() };
    let next = if marker.key.is_empty() && marker.upload.is_empty() { uploads.last().cloned() } else { Some(marker) };
    // Without a new marker the caller would ask for ever.
    let next = next.filter(|next| Some(next) != after).ok_or_else(|| not_s3(what))?;
    Ok((uploads, Some(next)))
}
