//! Bounds the memory that a JSON text from a stranger needs once it is parsed.

/// A value of two bytes can take hundreds in memory. The largest request has 500, and a remote post a few thousand.
const VALUES_MAX: usize = 10_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the JSON text has more than {VALUES_MAX} values")]
pub struct TooManyValues;

/// Counts the members of all arrays and objects, without allocating. The parser checks the syntax and the depth.
///
/// # Errors
/// If there are too many.
pub fn check_values(text: &[u8]) -> Result<(), TooManyValues> {
    if text.len() <= VALUES_MAX {
        return Ok(());
    }
    let mut values = 0;
    let mut is_in_string = false;
    let mut is_escaped = false;
    for byte in text {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = is_in_string,
            b'"' => is_in_string = !is_in_string,
            b'[' | b'{' | b',' if !is_in_string => values += 1,
            _ => {}
        }
        if values > VALUES_MAX {
            return Err(TooManyValues);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_counted_outside_of_strings() {
        let list = |member: &str, count| format!("[{}]", vec![member; count].join(","));
        for member in ["0", r#""[{,""#, r#""\",""#, r#""\\""#] {
            assert_eq!(check_values(list(member, VALUES_MAX).as_bytes()), Ok(()));
            let longer = list(member, VALUES_MAX + 1);
            assert_eq!(check_values(longer.as_bytes()), Err(TooManyValues));
        }
        let nested = list(r#"{"":[0]}"#, VALUES_MAX / 2);
        assert_eq!(check_values(nested.as_bytes()), Err(TooManyValues));
    }
}
