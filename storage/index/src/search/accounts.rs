//! Narrows the moderators' search for accounts, which covers hidden ones too, and matches any part of a name.
//!
//! Each text is kept as a *signature*: a Bloom filter of its characters and their pairs. A text can contain another
//! only if its signature has all bits of the other's.
use std::collections::VecDeque;

use model::account::methods;
use model::account::user::fold_name;
use model::engine::key::{self, Key as _};
use model::engine::read::Read as _;
use model::engine::record;
use model::engine::view::View;
use model::error::Fault;
use model::id::{SLOT_BITS, UserId};
use model::moderation::spam::{AccountFilter, Shortlist};

use super::text;
use crate::newest;

/// A shortlist ends after this many accounts. Most of them usually match, so a page needs no others.
const LISTED_MAX: usize = if cfg!(test) { 5 } else { 2_000 };

/// The newest members.
pub(super) struct Accounts {
    capacity: usize,
    /// Oldest first.
    accounts: VecDeque<Account>,
}

struct Account {
    id: UserId,
    /// 0 if they used none.
    invitation: u64,
    /// The signature of the name and the display name.
    names: u64,
    /// The signature of the external identity's subject.
    subject: u64,
}

impl Accounts {
    pub(super) fn build(view: &impl View, capacity: u64) -> Result<Self, Fault> {
        let count = view.read(&key::Watermarks {})?.unwrap_or_default().users;
        let start = newest::start(view, count, capacity, |key: &key::UserById| key.user.0)?;
        let start = start << SLOT_BITS;
        let mut index = Self {
            capacity: usize::try_from(capacity).expect("the capacity is small"),
            accounts: VecDeque::new(),
        };
        for entry in view.list_from::<key::UserById>((), key::UserById::prefix(start)) {
            let (key, record) = entry?;
            if key.user.is_remote() {
                break;
            }
            index.accounts.push_back(Account::new(key.user, &record));
        }
        // Scans, because most accounts have neither record.
        for entry in view.list_from::<key::InvitedWith>((), key::InvitedWith::prefix(start)) {
            let (key, used) = entry?;
            index.edit(key.user, |it| it.invitation = used.id);
        }
        for entry in view.list_from::<key::MethodsOf>((), key::MethodsOf::prefix(start)) {
            let (key, methods) = entry?;
            index.edit(key.user, |it| it.subject = subject_signature(&methods));
        }
        index.accounts.shrink_to_fit();
        Ok(index)
    }

    /// Adds a new account, or updates one that is indexed.
    pub(super) fn set(
        &mut self,
        view: &impl View,
        user: UserId,
        record: &record::User,
    ) -> Result<(), Fault> {
        if user.is_remote() {
            return Ok(());
        }
        let account = Account {
            invitation: view.read(&key::InvitedWith { user })?.map_or(0, |it| it.id),
            subject: subject_signature(&methods::of(view, user)?),
            ..Account::new(user, record)
        };
        if self.accounts.back().is_some_and(|it| it.id >= user) {
            self.edit(user, |it| *it = account);
            return Ok(());
        }
        let length = self.accounts.len();
        if length >= self.capacity {
            self.accounts.pop_front();
        } else if length == self.accounts.capacity() {
            // Doubling would waste up to half of the memory.
            self.accounts.reserve_exact(length / 8 + 4);
        }
        self.accounts.push_back(account);
        Ok(())
    }

    /// Returns the accounts with numbers below `end` that may pass `filter`.
    pub(super) fn shortlist(&self, filter: AccountFilter<'_>, end: u64) -> Shortlist {
        let number = |it: &Account| it.id.0 >> SLOT_BITS;
        let wanted = signature(filter.text);
        let has_text = |it: u64| it & wanted == wanted;
        let below = self.accounts.partition_point(|it| number(it) < end);
        let mut found = Shortlist::default();
        for account in self.accounts.range(..below).rev() {
            found.start = number(account);
            if (has_text(account.names) || (filter.is_for_admin && has_text(account.subject)))
                && filter.invitation.is_none_or(|it| it == account.invitation)
            {
                found.users.insert(account.id);
                if found.users.len() == LISTED_MAX {
                    break;
                }
            }
        }
        found
    }

    fn edit(&mut self, user: UserId, edit: impl FnOnce(&mut Account)) {
        if let Ok(at) = self.accounts.binary_search_by_key(&user, |it| it.id) {
            edit(&mut self.accounts[at]);
        }
    }
}

impl Account {
    fn new(id: UserId, record: &record::User) -> Self {
        Self {
            id,
            invitation: 0,
            names: signature(&record.name) | signature(&record.display_name),
            subject: 0,
        }
    }
}

fn subject_signature(methods: &methods::LoginMethods) -> u64 {
    let identity = methods.identity.as_ref();
    identity.map_or(0, |it| signature(&it.subject))
}

fn signature(text: &str) -> u64 {
    let bit = |part: &str| 1 << (text::hash(part) >> (u64::BITS - 6));
    let folded = fold_name(text);
    let mut previous = 0;
    let mut bits = 0;
    for (start, character) in folded.char_indices() {
        let end = start + character.len_utf8();
        bits |= bit(&folded[start..end]) | bit(&folded[previous..end]);
        previous = start;
    }
    bits
}
