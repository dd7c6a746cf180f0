//! A feature level takes effect only when every member's build supports it.

/// Checks the `level` of a state on a node. `known` is the highest level that the node's build
/// knows.
pub(crate) fn check(node: u64, known: u32, level: u32) -> Result<(), String> {
    if level > known {
        return Err(format!(
            "node {node} is at feature level {level}, but its build supports only {known}"
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::check;

    #[test]
    fn a_level_that_a_build_does_not_know_is_found() {
        assert!(check(1, 0, 1).is_err());
        assert!(check(1, 1, 1).is_ok() && check(1, 1, 0).is_ok());
    }
}
