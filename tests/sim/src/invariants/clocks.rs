//! A wrong wall clock never causes a request to be rejected or a token to expire. Neither can legitimately
//! happen in a run: no request takes an hour, and tokens last 90 days.

/// The status codes for "the request took too long, send it again" and "log in again".
const REJECTED_FOR_TIME: [i64; 2] = [3010, 2002];

/// Checks the status code that a client got.
pub(crate) fn check(node: u64, code: i64) -> Result<(), String> {
    if REJECTED_FOR_TIME.contains(&code) {
        return Err(format!("node {node} answered {code}"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::check;

    #[test]
    fn a_request_that_a_clock_rejects_is_found() {
        assert!(check(1, 3010).is_err() && check(1, 2002).is_err());
        assert!(check(1, 0).is_ok() && check(1, 5001).is_ok());
    }
}
