//! Removes the places outside of Secrets in which people put credentials.

use serde_json::Value;

const REDACTED: &str = "REDACTED";

/// Replaces values of environment variables and HTTP headers, command lines, and annotations of others, at any depth.
pub fn object(value: &mut Value) {
    let hide = |value: &mut Value| *value = REDACTED.into();
    value.as_array_mut().into_iter().flatten().for_each(object);
    for (key, field) in value.as_object_mut().into_iter().flatten() {
        match (key.as_str(), field) {
            ("args" | "command", field) => hide(field),
            ("env" | "httpHeaders", Value::Array(pairs)) => pairs.iter_mut().filter_map(|pair| pair.get_mut("value")).for_each(hide),
            ("annotations", Value::Object(all)) => {
                all.iter_mut().filter(|(name, _)| !name.starts_with("strata.dev/")).for_each(|(_, value)| hide(value));
            }
            (_, field) => object(field),
        }
    }
}

/// Replaces user and password in every URL of a text.
pub fn urls(text: &str) -> String {
    let mut pieces = text.split("://");
    let first = pieces.next().unwrap_or_default().to_owned();
    pieces.fold(first, |done, piece| match end_of_credentials(piece) {
        Some(at) => done + "://" + REDACTED + &piece[at..],
        None => done + "://" + piece,
    })
}

/// The position of the `@` in the text after `://`. People leave the `/` of a password unencoded, so after a colon the path counts too.
fn end_of_credentials(text: &str) -> Option<usize> {
    let url = text.split(['"', ' ', '\n']).next()?;
    let image =
        url.rsplit_once("@sha256:").filter(|(_, digest)| digest.len() == 64 && digest.chars().all(|digit| digit.is_ascii_hexdigit()));
    let url = image.map_or(url, |(name, _)| name);
    let authority = url.split('/').next()?;
    if authority.contains(':') { url.rfind('@') } else { authority.rfind('@') }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_go_and_the_rest_stays() {
        let with = |secret: &str| {
            serde_json::json!({"items": [{
                "metadata": {"annotations": {"kubectl.kubernetes.io/last-applied-configuration": secret, "strata.dev/fingerprint": "1f"}},
                "containers": [{"args": secret, "env": [{"name": "TOKEN", "value": secret}, {"name": "KEY", "valueFrom": {}}]}],
                "message": format!("https://{secret}@s3.example and http://s3.example/a@b"),
            }]})
        };
        for secret in ["user:p@ss", "user:ab/cd+ef==", "user:12/p@ss", "user:p@sha256:x", "token"] {
            let mut list = with(secret);
            object(&mut list);
            assert_eq!(urls(&list.to_string()), with(REDACTED).to_string());
        }
    }

    #[test]
    fn the_digest_of_an_image_ends_no_password() {
        let image = format!("docker-pullable://images.example:5000/strata@sha256:{}", "1f".repeat(32));
        assert_eq!(urls(&image), image);
        assert_eq!(urls(&image.replace("//", "//user:a/b@")), image.replace("//", "//REDACTED@"));
    }
}
