//! Checks that each conversation has one total order: no loss, no duplicate, no reordering, the
//! same for all readers.
//!
//! The longest read from the start defines the order, and all other such reads must be prefixes of it. A
//! read after a cursor must be the matching slice, even if it is filtered by sender. The order must also
//! agree with real time: an acknowledged text appears in every fresh read that began later, and precedes
//! every text that was sent later.
//!
//! If the API limits the size of a response, a full read returns only the latest texts. Its offset in the
//! order is derived from its overlap with other reads.
use std::collections::{BTreeMap, BTreeSet, HashMap};

use crate::history::{Action, Call, Level, Outcome};
use crate::verdict::Verdict;

/// Evaluates all logs of a history. Texts are unique. Each read shows all texts that it requests.
pub fn check(calls: &[Call]) -> Verdict {
    check_limited(calls, UNLIMITED)
}

/// Like [`check`], where one response has at most `most` texts. A read of the whole log shows the
/// latest ones. One with a cursor or a sender shows the first ones.
pub fn check_limited(calls: &[Call], most: usize) -> Verdict {
    logs(calls)
        .iter()
        .map(|(key, log)| log.check(key, most))
        .fold(Verdict::Valid, Verdict::and)
}

/// The limit of a response that always has everything.
pub(crate) const UNLIMITED: usize = usize::MAX;

#[derive(Default)]
pub(crate) struct Log<'a> {
    appends: HashMap<&'a str, Append<'a>>,
    reads: Vec<Read<'a>>,
}

#[derive(Clone, Copy)]
struct Append<'a> {
    call: &'a Call,
    sender: &'a str,
}

struct Read<'a> {
    call: &'a Call,
    /// The text at the cursor.
    after: Option<&'a str>,
    /// The only sender that the read requests.
    from: Option<&'a str>,
    texts: &'a [String],
    /// It must have everything that was acknowledged before it began.
    is_fresh: bool,
}

impl Read<'_> {
    /// It requests the whole log.
    fn is_whole(&self) -> bool {
        self.after.is_none() && self.from.is_none()
    }
}

/// The order of a log: its texts, and the position of each.
#[derive(Default)]
pub(crate) struct Order<'a> {
    pub(crate) texts: Vec<&'a str>,
    pub(crate) position: HashMap<&'a str, usize>,
    /// By position: the read that gave the text its place.
    reads: Vec<&'a Call>,
}

impl Order<'_> {
    /// Returns the operation that gave this text its place.
    fn read_of(&self, text: &str) -> Option<usize> {
        let position = self.position.get(text)?;
        Some(self.reads[*position].invoked)
    }
}

pub(crate) fn logs(calls: &[Call]) -> BTreeMap<&str, Log<'_>> {
    let mut logs: BTreeMap<&str, Log<'_>> = BTreeMap::new();
    for call in calls {
        let is_ok = call.outcome == Outcome::Ok;
        match &call.action {
            Action::Append { key, sender, text } => {
                let log = logs.entry(key).or_default();
                log.appends.insert(text, Append { call, sender });
            }
            Action::SessionAppend { key, session, text } => {
                let sender = session;
                let log = logs.entry(key).or_default();
                log.appends.insert(text, Append { call, sender });
            }
            Action::ReadLog {
                key,
                after,
                from,
                texts: Some(texts),
            } if is_ok => logs.entry(key).or_default().reads.push(Read {
                call,
                after: after.as_deref(),
                from: from.as_deref(),
                texts,
                is_fresh: true,
            }),
            Action::SessionRead {
                key,
                level,
                texts: Some(texts),
                ..
            } if is_ok => logs.entry(key).or_default().reads.push(Read {
                call,
                after: None,
                from: None,
                texts,
                is_fresh: *level == Level::Fresh,
            }),
            _ => {}
        }
    }
    logs
}

fn invalid(reason: String, mut operations: Vec<usize>) -> Verdict {
    operations.sort_unstable();
    operations.dedup();
    Verdict::Invalid { reason, operations }
}

impl<'a> Log<'a> {
    fn check(&self, key: &str, most: usize) -> Verdict {
        if self.reads.is_empty() && !self.appends.is_empty() {
            return Verdict::Unknown {
                reason: format!("{key} was never read"),
            };
        }
        match self.order(most) {
            Ok(order) => self
                .check_texts()
                .and(self.check_slices(&order))
                .and(self.check_losses(&order, most))
                .and(self.check_real_time(&order)),
            Err(verdict) => self.check_texts().and(verdict),
        }
    }

    fn whole(&self) -> impl Iterator<Item = &Read<'a>> {
        self.reads.iter().filter(|read| read.is_whole())
    }

    /// Returns the order. Each read of the whole log must be a prefix of it, or a slice of `most`
    /// texts.
    pub(crate) fn order(&self, most: usize) -> Result<Order<'a>, Verdict> {
        let mut order = Order::default();
        let is_full = |read: &&Read<'a>| read.texts.len() >= most;
        let (full, complete): (Vec<_>, Vec<_>) = self.whole().partition(is_full);
        if let Some(longest) = complete.iter().max_by_key(|read| read.texts.len()) {
            self.join(&mut order, 0, longest)?;
        }
        // The others add nothing, and are only compared.
        for read in complete {
            self.join(&mut order, 0, read)?;
        }
        for read in full {
            let mut texts = read.texts.iter().enumerate();
            let known = texts.find_map(|(n, text)| {
                let position = order.position.get(text.as_str())?;
                Some((n, *position))
            });
            let Some((n, position)) = known else {
                let reason =
                    "more texts were sent between two reads than one read returns".to_owned();
                return Err(Verdict::Unknown { reason });
            };
            // Unknown texts before that one contradict the order, which `join` reports.
            self.join(&mut order, position.saturating_sub(n), read)?;
        }
        Ok(order)
    }

    /// Compares a read that begins at position `from` with the order, and adds its further texts.
    fn join(&self, order: &mut Order<'a>, from: usize, read: &Read<'a>) -> Result<(), Verdict> {
        for (position, text) in (from..).zip(read.texts) {
            let text = text.as_str();
            match order.texts.get(position).copied() {
                Some(known) if known == text => {}
                Some(known) => {
                    let reason =
                        format!("position {position} is {text} to one reader, {known} to another");
                    let mut operations = self.named(&[text, known]);
                    operations.extend([read.call.invoked, order.reads[position].invoked]);
                    return Err(invalid(reason, operations));
                }
                None => {
                    if let Some(first) = order.position.insert(text, position) {
                        let reason = format!("{text} appears twice, at {first} and at {position}");
                        return Err(invalid(reason, vec![read.call.invoked]));
                    }
                    order.texts.push(text);
                    order.reads.push(read.call);
                }
            }
        }
        Ok(())
    }

    fn named(&self, texts: &[&str]) -> Vec<usize> {
        let appends = texts.iter().filter_map(|text| self.appends.get(*text));
        appends.map(|append| append.call.invoked).collect()
    }

    /// Each text was sent, and did not fail.
    fn check_texts(&self) -> Verdict {
        for read in &self.reads {
            let mut seen = BTreeSet::new();
            for text in read.texts {
                let at = read.call.invoked;
                if !seen.insert(text) {
                    return invalid(format!("{text} appears twice"), vec![at]);
                }
                let Some(append) = self.appends.get(text.as_str()) else {
                    return invalid(format!("{text} was never sent"), vec![at]);
                };
                let operations = vec![append.call.invoked, at];
                if append.call.outcome == Outcome::Fail {
                    return invalid(
                        format!("{text} is present although sending it failed"),
                        operations,
                    );
                }
                if read.call.ended.is_some_and(|end| end < append.call.invoked) {
                    return invalid(format!("{text} was read before it was sent"), operations);
                }
                if read.from.is_some_and(|from| from != append.sender) {
                    return invalid(format!("{text} is from another sender"), operations);
                }
            }
        }
        Verdict::Valid
    }

    /// Reads with a cursor or a sender are slices of the order. Texts beyond its end can't be
    /// checked.
    fn check_slices(&self, order: &Order<'_>) -> Verdict {
        for read in self.reads.iter().filter(|read| !read.is_whole()) {
            let from = match read.after.map(|after| order.position.get(after)) {
                None => 0,
                Some(Some(cursor)) => cursor + 1,
                // No whole read has this cursor. Its reader saw it in another slice.
                Some(None) => continue,
            };
            let after = read.after.unwrap_or("the start");
            let due = order.texts[from..].iter().filter(|text| {
                let append = self.appends.get(**text);
                read.from.is_none() || append.map(|append| append.sender) == read.from
            });
            let mut got = read.texts.iter().map(String::as_str);
            for (due, got) in due.copied().zip(&mut got) {
                if due != got {
                    let reason = format!("expected {due} after {after}, but got {got}");
                    let mut operations = self.named(&[due, got]);
                    operations.push(read.call.invoked);
                    operations.extend(order.read_of(due));
                    return invalid(reason, operations);
                }
            }
            if let Some(known) = got.find(|text| order.position.contains_key(*text)) {
                let reason =
                    format!("{known} was returned after {after}, which contradicts another read");
                let mut operations = self.named(&[known]);
                operations.push(read.call.invoked);
                operations.extend(order.read_of(known));
                return invalid(reason, operations);
            }
        }
        Verdict::Valid
    }

    /// Every fresh read has all texts that were acknowledged before it began. Only a full response
    /// that shows the first ones may end earlier.
    fn check_losses(&self, order: &Order<'_>, most: usize) -> Verdict {
        let mut senders: BTreeMap<Option<&str>, Due<'_>> = BTreeMap::new();
        let mut acknowledged: Vec<(usize, &str, Append<'_>)> = Vec::new();
        for (text, append) in &self.appends {
            if append.call.outcome == Outcome::Ok
                && let Some(ended) = append.call.ended
            {
                acknowledged.push((ended, text, *append));
            }
        }
        acknowledged.sort_unstable_by_key(|(ended, _, _)| *ended);
        for (ended, text, append) in acknowledged {
            // Such a text is due after the end of the order, where no read arrives.
            let position = order.position.get(text).copied().unwrap_or(usize::MAX);
            for sender in [None, Some(append.sender)] {
                senders
                    .entry(sender)
                    .or_default()
                    .add(ended, position, append.call);
            }
        }
        let fresh = self.reads.iter().filter(|read| read.is_fresh);
        for read in fresh.filter(|read| read.is_whole() || read.texts.len() < most) {
            let Some(due) = senders.get(&read.from) else {
                continue;
            };
            let Some((position, append)) = due.before(read.call.invoked) else {
                continue;
            };
            if !self.reaches(read, order, position) {
                let text = match &append.action {
                    Action::Append { text, .. } | Action::SessionAppend { text, .. } => text,
                    _ => continue,
                };
                let reason =
                    format!("{text} was acknowledged before this read began but is missing");
                return invalid(reason, vec![append.invoked, read.call.invoked]);
            }
        }
        Verdict::Valid
    }

    /// The read goes as far as this position, or begins after it.
    fn reaches(&self, read: &Read<'_>, order: &Order<'_>, position: usize) -> bool {
        let place = |text: &str| order.position.get(text).copied();
        let from = match read.after.map(place) {
            None => None,
            Some(Some(from)) => Some(from),
            // The start of the read is unknown.
            Some(None) => return true,
        };
        if position == usize::MAX {
            // Only a read of the whole log must certainly have it.
            return !read.is_whole();
        }
        let last = read.texts.last();
        match last {
            // A text beyond the end of the order is far enough.
            Some(last) => place(last).is_none_or(|last| last >= position),
            None => from.is_some_and(|from| from >= position),
        }
    }

    /// A text that was acknowledged before another was sent comes first.
    fn check_real_time(&self, order: &Order<'_>) -> Verdict {
        // The earliest end among the later texts. No text before them may have been sent after it.
        let mut earliest: Option<(usize, &Call)> = None;
        for text in order.texts.iter().rev() {
            let Some(Append { call, .. }) = self.appends.get(*text) else {
                continue;
            };
            if let Some((ended, later)) = earliest
                && ended < call.invoked
            {
                let reason =
                    format!("{text} precedes a text that was acknowledged before it was sent");
                let mut operations = vec![later.invoked, call.invoked];
                operations.extend(order.read_of(text));
                return invalid(reason, operations);
            }
            if let Some(ended) = call.ended.filter(|_| call.outcome == Outcome::Ok)
                && earliest.is_none_or(|(known, _)| ended < known)
            {
                earliest = Some((ended, call));
            }
        }
        Verdict::Valid
    }
}

/// How far a read must reach, after each acknowledgement.
#[derive(Default)]
struct Due<'a>(Vec<(usize, usize, &'a Call)>);

impl<'a> Due<'a> {
    /// Calls must come in the order of `ended`.
    fn add(&mut self, ended: usize, position: usize, call: &'a Call) {
        if self.0.last().is_none_or(|(_, far, _)| position > *far) {
            self.0.push((ended, position, call));
        }
    }

    /// Returns the furthest position that was acknowledged before this index.
    fn before(&self, index: usize) -> Option<(usize, &'a Call)> {
        let count = self.0.partition_point(|(ended, _, _)| *ended < index);
        let (_, position, call) = self.0.get(count.checked_sub(1)?)?;
        Some((*position, call))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Builder, calls};

    fn append(text: &str) -> Action {
        Action::Append {
            key: "k".into(),
            sender: String::new(),
            text: text.into(),
        }
    }

    fn read(texts: &[&str]) -> Action {
        read_after(None, texts)
    }

    fn read_after(after: Option<&str>, texts: &[&str]) -> Action {
        Action::ReadLog {
            key: "k".into(),
            after: after.map(str::to_owned),
            from: None,
            texts: Some(texts.iter().map(|t| (*t).to_owned()).collect()),
        }
    }

    fn abc() -> Builder {
        Builder::default()
            .ok(1, append("a"))
            .ok(2, append("b"))
            .ok(1, append("c"))
    }

    fn evaluate(history: Builder) -> Verdict {
        check(&calls(&history.build()).unwrap())
    }

    #[test]
    fn one_order_passes() {
        let history = abc()
            .ok(3, read(&["a", "b", "c"]))
            .ok(3, read_after(Some("a"), &["b", "c"]));
        assert_eq!(evaluate(history), Verdict::Valid);
    }

    #[test]
    fn loss_double_reorder_phantom_and_divergence_are_found() {
        for texts in [
            &["a", "b"][..],
            &["a", "c"],
            &["a", "b", "b", "c"],
            &["b", "a", "c"],
            &["a", "b", "x", "c"],
        ] {
            assert!(evaluate(abc().ok(3, read(texts))).is_invalid(), "{texts:?}");
        }
        let diverging = Builder::default()
            .event(1, crate::history::Kind::Invoke, append("a"))
            .event(2, crate::history::Kind::Invoke, append("b"))
            .event(1, crate::history::Kind::Ok, append("a"))
            .event(2, crate::history::Kind::Ok, append("b"))
            .ok(3, read(&["a", "b"]))
            .ok(4, read(&["b", "a"]));
        assert!(evaluate(diverging).is_invalid());
    }

    /// Five texts in a row. At most three are in one response.
    fn evaluate_long(reads: &[Action]) -> Verdict {
        let texts = ["a", "b", "c", "d", "e"];
        let mut history = Builder::default();
        for until in 1..=texts.len() {
            let shown = &texts[until.saturating_sub(3)..until];
            history = history.ok(1, append(texts[until - 1])).ok(2, read(shown));
        }
        for read in reads {
            history = history.ok(3, read.clone());
        }
        check_limited(&calls(&history.build()).unwrap(), 3)
    }

    #[test]
    fn a_full_read_shows_the_latest_texts() {
        let first = read_after(Some("a"), &["b", "c", "d"]);
        let right = [read(&["c", "d", "e"]), first, read_after(Some("d"), &["e"])];
        assert_eq!(evaluate_long(&right), Verdict::Valid);
        let wrong = [
            // Not the latest ones.
            read(&["b", "c", "d"]),
            read(&["a", "b", "c"]),
            // One text is missing, at either end or between.
            read(&["d", "e"]),
            read(&["c", "d"]),
            read(&["b", "d", "e"]),
            read(&["c", "e", "d"]),
            read(&["x", "d", "e"]),
            read(&["b", "c", "d", "d"]),
            read_after(Some("a"), &["b", "d", "e"]),
            read_after(Some("b"), &["c", "d"]),
        ];
        for read in wrong {
            let verdict = evaluate_long(std::slice::from_ref(&read));
            assert!(verdict.is_invalid(), "{read:?}: {verdict:?}");
        }
    }

    #[test]
    fn without_a_text_in_common_the_order_is_unknown() {
        let history = Builder::default()
            .ok(1, append("a"))
            .ok(3, read(&["a"]))
            .ok(1, append("b"))
            .ok(1, append("c"))
            .ok(3, read(&["b", "c"]));
        let verdict = check_limited(&calls(&history.build()).unwrap(), 2);
        assert!(matches!(verdict, Verdict::Unknown { .. }), "{verdict:?}");
    }

    #[test]
    fn the_start_of_one_sender_is_compared() {
        let from = |texts: &[&str]| Action::ReadLog {
            key: "k".into(),
            after: None,
            from: Some(String::new()),
            texts: Some(texts.iter().map(|text| (*text).to_owned()).collect()),
        };
        assert_eq!(evaluate_long(&[from(&["a", "b", "c"])]), Verdict::Valid);
        for texts in [&["b", "c", "d"][..], &["a", "c", "d"], &["a", "b"], &[]] {
            assert!(evaluate_long(&[from(texts)]).is_invalid(), "{texts:?}");
        }
    }

    #[test]
    fn a_gap_after_a_cursor_is_found() {
        let history = abc()
            .ok(3, read(&["a", "b", "c"]))
            .ok(3, read_after(Some("a"), &["c"]));
        assert!(evaluate(history).is_invalid());
    }
}
