//! Opens a database dump: a file, standard input, or the output of the database's own dump tool.
//!
//! Those tools support every authentication method and server version, so `yin` needs no client library.
use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, bail, ensure};
use hyper::Uri;

/// A dump that is being read.
pub(crate) struct Dump {
    input: Box<dyn Read>,
    /// The program that writes it, with its name.
    tool: Option<(Child, String)>,
}

impl Dump {
    /// Opens a file of `mysqldump`, `-` for standard input, or `mysql://USER@HOST:PORT/DATABASE`.
    ///
    /// # Errors
    /// When there is no such file, or the tool for a running server is missing.
    pub(crate) fn of_mysql(place: &str) -> Result<Self> {
        let Some(server) = DatabaseServer::parse(place, "mysql", 3306)? else {
            return Self::file(place);
        };
        let arguments = [
            format!("--host={}", server.host),
            format!("--port={}", server.port),
            format!("--user={}", server.user.as_deref().unwrap_or("root")),
            "--protocol=tcp".to_owned(),
            // A consistent snapshot of all tables, without locks.
            "--single-transaction".to_owned(),
            "--skip-lock-tables".to_owned(),
            "--no-tablespaces".to_owned(),
            "--default-character-set=utf8mb4".to_owned(),
            server.database,
        ];
        // Newer images of MariaDB have only the second one.
        Self::run(&["mysqldump", "mariadb-dump"], &arguments)
    }

    /// Opens an RDB file, `-` for standard input, or `redis://HOST:PORT`.
    pub(crate) fn of_redis(place: &str) -> Result<Self> {
        let Some(server) = DatabaseServer::parse(place, "redis", 6379)? else {
            return Self::file(place);
        };
        let port = server.port.to_string();
        let arguments = ["-h", &server.host, "-p", &port, "--rdb", "-"];
        Self::run(&["redis-cli", "valkey-cli"], &arguments.map(str::to_owned))
    }

    /// Reads what is left, and checks that the tool succeeded.
    pub(crate) fn finish(mut self) -> Result<()> {
        io::copy(&mut self.input, &mut io::sink()).context("reading the end of a dump")?;
        if let Some((mut child, tool)) = self.tool.take() {
            let status = child
                .wait()
                .with_context(|| format!("waiting for {tool}"))?;
            ensure!(
                status.success(),
                "{tool} failed ({status}): see its message above"
            );
        }
        Ok(())
    }

    fn file(place: &str) -> Result<Self> {
        let input: Box<dyn Read> = if place == "-" {
            Box::new(io::stdin())
        } else {
            Box::new(File::open(place).with_context(|| format!("opening {place}"))?)
        };
        Ok(Self { input, tool: None })
    }

    /// Starts the first of `tools` that is installed.
    fn run(tools: &[&str], arguments: &[String]) -> Result<Self> {
        for tool in tools {
            let mut command = Command::new(tool);
            command
                .args(arguments)
                .stdin(Stdio::null())
                .stdout(Stdio::piped());
            let mut child = match command.spawn() {
                Ok(child) => child,
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                Err(error) => return Err(error).with_context(|| format!("starting {tool}")),
            };
            let output = child.stdout.take().expect("it was just piped");
            return Ok(Self {
                input: Box::new(output),
                tool: Some((child, (*tool).to_owned())),
            });
        }
        bail!(
            "{} is required to read a running server, but is not installed: install it, or create the dump \
             elsewhere and specify the file",
            tools[0]
        )
    }
}

impl Read for Dump {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.input.read(buffer)
    }
}

impl Drop for Dump {
    /// Ends a tool whose dump was not read to its end.
    fn drop(&mut self) {
        if let Some((child, _)) = &mut self.tool {
            // Both fail only if it has ended already.
            drop(child.kill());
            drop(child.wait());
        }
    }
}

/// The address of a running server.
#[derive(Debug, PartialEq, Eq)]
struct DatabaseServer {
    user: Option<String>,
    host: String,
    port: u16,
    database: String,
}

impl DatabaseServer {
    /// Returns `None` if `place` is no URL with this `scheme`, and so a file.
    fn parse(place: &str, scheme: &str, port: u16) -> Result<Option<Self>> {
        if !place.starts_with(&format!("{scheme}://")) {
            return Ok(None);
        }
        let url: Uri = place
            .parse()
            .with_context(|| format!("`{place}` is not a valid URL"))?;
        let authority = url.authority().map_or("", |it| it.as_str());
        let user = authority.rsplit_once('@').map(|(user, _)| user.to_owned());
        ensure!(
            !user.as_ref().is_some_and(|user| user.contains(':')),
            "command lines are visible to all local users: remove the password from the URL, and set MYSQL_PWD or \
             REDISCLI_AUTH"
        );
        let host = url.host().unwrap_or_default();
        let database = url.path().trim_matches('/').to_owned();
        ensure!(
            !host.is_empty() && (scheme != "mysql" || !database.is_empty()),
            "`{place}` is incomplete: use mysql://USER@HOST:PORT/DATABASE or redis://HOST:PORT"
        );
        Ok(Some(Self {
            user,
            host: host.trim_matches(['[', ']']).to_owned(),
            port: url.port_u16().unwrap_or(port),
            database,
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_source_is_a_file_or_a_server() {
        let parse = |place: &str| DatabaseServer::parse(place, "mysql", 3306);
        assert_eq!(parse("dump.sql").unwrap(), None);
        let server = parse("mysql://root@[::1]/GoYin").unwrap().unwrap();
        assert_eq!((server.host.as_str(), server.port), ("::1", 3306));
        assert_eq!(server.user.as_deref(), Some("root"));
        assert_eq!(server.database, "GoYin");
        for wrong in [
            "mysql://root:secret@db/GoYin",
            "mysql://db:3307",
            "mysql://",
        ] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_tool_that_fails_is_reported() {
        let mut dump = Dump::run(
            &["no-such-tool", "sh"],
            &["-c".into(), "echo 1; exit 3".into()],
        );
        let mut text = String::new();
        let dump_read = dump.as_mut().unwrap().read_to_string(&mut text);
        assert_eq!((dump_read.unwrap(), text.as_str()), (2, "1\n"));
        let error = dump.unwrap().finish().unwrap_err().to_string();
        assert!(error.contains("sh failed"), "{error}");
        assert!(Dump::run(&["no-such-tool"], &[]).is_err());
    }
}
