//! Classifies an object_store error: the store is unavailable, it rejected the request, or the blob is missing.

use std::error::Error as StdError;

use object_store::client::HttpError;

use super::Error;
use super::credentials::NoKeys;
use super::transport::StoreRejection;

/// How the rejection of a range outside of the blob begins.
pub(super) const OUTSIDE: &str = "InvalidRange (416)";

pub(super) fn translate(key: &str, error: object_store::Error) -> Error {
    use object_store::Error as Theirs;
    if let Some(rejection) = cause::<StoreRejection>(&error) {
        if rejection.is_transient() {
            return Error::unavailable(rejection.to_string());
        }
        // Some stores use another error code.
        let reason = if rejection.status == 416 {
            OUTSIDE.into()
        } else {
            rejection.to_string()
        };
        return Error::Rejected { reason };
    }
    if let Some(no_keys) = cause::<NoKeys>(&error) {
        return Error::unavailable(no_keys.to_string());
    }
    match error {
        Theirs::NotFound { .. } => Error::NotFound { key: key.into() },
        Theirs::PermissionDenied { .. }
        | Theirs::Unauthenticated { .. }
        | Theirs::InvalidPath { .. }
        | Theirs::NotSupported { .. }
        | Theirs::NotImplemented { .. }
        | Theirs::UnknownConfigurationKey { .. } => Error::Rejected {
            reason: reason(&error),
        },
        // A response came, so the store is neither down nor busy. It would respond to the same again.
        _ if cause::<HttpError>(&error).is_none() => Error::Rejected {
            reason: format!("invalid response: {}", reason(&error)),
        },
        _ => Error::unavailable(reason(&error)),
    }
}

/// When a request creates something, "not found" means that the bucket is missing.
pub(super) fn not_missing(error: Error) -> Error {
    match error {
        Error::NotFound { key } => Error::Rejected {
            reason: format!("cannot store {key}: does the bucket exist?"),
        },
        error => error,
    }
}

/// Returns the first error of type `E` in the chain of causes.
pub(super) fn cause<'a, E: StdError + 'static>(
    error: &'a (dyn StdError + 'static),
) -> Option<&'a E> {
    causes(error).find_map(|error| error.downcast_ref())
}

/// Returns the text of the last cause: what happened, without details of the request.
pub(super) fn deepest(error: &(dyn StdError + 'static)) -> String {
    causes(error).last().unwrap_or(error).to_string()
}

fn causes<'a>(
    error: &'a (dyn StdError + 'static),
) -> impl Iterator<Item = &'a (dyn StdError + 'static)> {
    // Without the `**`, `source` would borrow from the reference, which does not live long
    // enough.
    std::iter::successors(Some(error), |error| (**error).source())
}

/// Returns the error's text, with that of its last cause if it is missing there.
pub(super) fn reason(error: &(dyn StdError + 'static)) -> String {
    let words = error.to_string();
    let cause = deepest(error);
    if words.contains(&cause) {
        words
    } else {
        format!("{words}: {cause}")
    }
}
