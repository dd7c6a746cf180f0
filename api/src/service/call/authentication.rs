//! Finds the user of a request's token, in a view that is as fresh as the request demands.
use api_common::http::error::{ApiError, Code};
use raft::interface::Consistency;
use raft::position::Position;

use crate::service::call::role::check_scope;
use crate::service::call::session::{self, Caller, Reader, UnverifiedToken};
use crate::service::call::{Call, Credential};

impl Call {
    pub(super) async fn read_anonymously(&self) -> Result<Reader, ApiError> {
        let wanted = session::consistency(self.level, self.sent, None);
        self.enter(self.reader(wanted).await?)
    }

    pub(super) async fn read_with(&self, token: UnverifiedToken) -> Result<Reader, ApiError> {
        let wanted = session::consistency(self.level, self.sent, Some(token.hash));
        if let Consistency::Token(_) = wanted {
            if let Some(reading) = self.app.parts.replica.read_at_once(token.hash)? {
                return self.identify(self.see(reading, wanted)?, token).await;
            }
            // A forged token must not cost a query to the leader, or an entry in its lease table.
            let local = self.reader(Consistency::Local).await?;
            let local = self.identify(local, token).await?;
            if local.caller.is_none() {
                return Ok(local);
            }
        }
        let reader = self.reader(wanted).await?;
        self.identify(reader, token).await
    }

    pub(super) fn token(&self) -> Result<UnverifiedToken, ApiError> {
        match &self.credential {
            Credential::Token(token) => Ok(*token),
            Credential::Malformed => Err(Code::TokenInvalid.into()),
            Credential::Missing(None) => Err(Code::TokenMissing.into()),
            Credential::Missing(Some(error)) | Credential::Unreadable(error) => {
                Err(ApiError::clone(error))
            }
        }
    }

    /// Finds the user of a token. A node that is older than the token catches up first.
    pub(super) async fn identify(
        &self,
        mut reader: Reader,
        token: UnverifiedToken,
    ) -> Result<Reader, ApiError> {
        let mut record = model::account::token::valid(&reader.view, token.hash)?;
        if record.is_none() && token.birth > reader.position.index {
            let birth = Position {
                index: token.birth,
                ..reader.position
            };
            match self.reader(Consistency::Session(Some(birth))).await {
                Ok(newer) => {
                    reader = newer;
                    record = model::account::token::valid(&reader.view, token.hash)?;
                }
                // Beyond the end of the log: the client invented it.
                Err(error) if error.code == Code::PositionFuture => {}
                Err(error) => return Err(error),
            }
        }
        if let Some(record) = &record {
            self.app
                .used_sessions
                .note(&reader.view, token.hash, record)?;
        }
        self.trace.set_user(record.map(|it| it.user));
        reader.caller = record.map(|it| Caller {
            user: it.user,
            token: token.hash,
            scopes: it.scopes,
        });
        if let Some(caller) = reader.caller.filter(|it| !it.scopes.is_session()) {
            check_scope(caller, self.access())?;
        }
        self.enter(reader)
    }
}
