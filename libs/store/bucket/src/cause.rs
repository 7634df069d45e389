//! Shortens the text of a failure of the bucket to its cause. It works on text, because failures
//! are wrapped by other errors and sent between nodes before anybody shows them.

use crate::error_response::ErrorResponse;

/// How the messages of [`crate::BucketError`] begin that go on with a key.
const FAILURES: [&str; 5] = [
    "the object does not exist",
    "the object store denies access",
    "the bucket is full",
    "the object store is unavailable",
    "the object store throttles requests",
];

/// If `text` reports a failure of the bucket: the store's status and code, and what they mean,
/// without the key and the address.
pub fn bucket_failure_cause(text: &str) -> Option<String> {
    let (failure, rest) =
        FAILURES.iter().find_map(|failure| Some((*failure, text.split_once(*failure)?.1)))?;
    if let Some(ErrorResponse { status, code, .. }) = ErrorResponse::parse(rest) {
        let code = code.map(|code| format!(" {code:.80}")).unwrap_or_default();
        return Some(format!("{status}{code}: {failure}"));
    }
    Some(match rest.strip_prefix(": ")?.split_once(": ") {
        // `object_store` puts the request before the dash.
        Some((_, message)) => {
            format!("{failure}: {}", message.rsplit_once(" - ").map_or(message, |(_, end)| end))
        }
        None => failure.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{BucketError, BucketOperation};

    const REQUEST: &str = "Generic S3 error: Error performing GET http://s3/b/flush/7 in 1ms";

    fn cause(error: &BucketError) -> String {
        bucket_failure_cause(&format!("cannot read flush/7: {error}")).unwrap()
    }

    #[test]
    fn status_and_code_come_first() {
        let (operation, key) = (BucketOperation::Get, || "flush/7".to_owned());
        let message = || {
            format!(
                "{REQUEST} - Server returned non-2xx status code: 500 Internal Server Error: \
                 <Error><Code>Odd</Code><Key>flush/7</Key></Error>"
            )
        };
        for (error, meaning) in [
            (
                BucketError::Unavailable { operation, key: key(), message: message() },
                "the object store is unavailable",
            ),
            (
                BucketError::Denied { operation, key: key(), message: message() },
                "the object store denies access",
            ),
            (
                BucketError::Throttled { operation, key: key(), message: message() },
                "the object store throttles requests",
            ),
            (BucketError::Full { key: key(), message: message() }, "the bucket is full"),
        ] {
            assert_eq!(cause(&error), format!("500 Odd: {meaning}"));
        }
    }

    #[test]
    fn a_failure_without_a_response_keeps_its_reason() {
        let message = format!("{REQUEST} - HTTP error: refused");
        let refused = BucketError::unavailable(BucketOperation::Get, "flush/7", message);
        assert_eq!(cause(&refused), "the object store is unavailable: HTTP error: refused");
        let missing = BucketError::NotFound { key: "flush/7".to_owned() };
        assert_eq!(cause(&missing), "the object does not exist");
        assert_eq!(bucket_failure_cause("no leader is known"), None);
    }
}
