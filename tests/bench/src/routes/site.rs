//! A filled node, which performs steps and measures what each one costs it.
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use harness::client::Client;
use harness::cluster::{command, query, query_text};
use harness::process::run;
use reqwest::RequestBuilder;
use reqwest::header::HeaderMap;
use reqwest::multipart::{Form, Part};
use serde_json::Value;

use super::step::{OPERATOR, Step};
use crate::binary::{Binary, find};
use crate::cluster::Cluster;
use crate::meter::{cpu_when_idle, rest};

const IMAGE: &[u8] = include_bytes!("../../../../api/web/icons/icon-180.png");
/// Longer than an export of the large site takes with a development build.
const RESPONSE_MAX: Duration = Duration::from_secs(300);

#[derive(Clone, Copy)]
pub(super) struct Cost {
    pub(super) cpu: Duration,
    pub(super) bytes: usize,
}

pub(super) struct Site {
    cluster: Cluster,
    yin: PathBuf,
    client: Client,
    variables: BTreeMap<String, Value>,
    round: usize,
    /// The node's CPU time at the end of the last step.
    cpu: Duration,
}

impl Site {
    /// Starts a node in its own folder below `dir`, fills it with `users` users, and waits until it is idle.
    pub(super) fn start(binary: &Binary, users: usize, seed: u64, dir: &Path) -> Result<Self> {
        let roster = dir.join("roster.json");
        let mut cluster = binary.bootstrap(&format!("users-{users}"), dir, dir, 1)?;
        cluster.complete()?;
        cluster.while_stopped(|data| {
            let mut fill = Command::new(find(&binary.fill)?);
            fill.args([
                "site",
                "--objects",
                &users.to_string(),
                "--seed",
                &seed.to_string(),
            ]);
            fill.arg("--data").arg(data).arg("--roster").arg(&roster);
            run(fill).map(drop)
        })?;
        cluster.await_indexes()?;
        rest(&cluster.pids());
        let base = format!("http://{}", cluster.first_http());
        let mut variables: BTreeMap<_, _> = serde_json::from_slice(&std::fs::read(roster)?)?;
        let folder = cluster.first_data().with_file_name("files");
        variables.insert("dir".to_owned(), folder.to_string_lossy().into());
        variables.insert("base".to_owned(), base.as_str().into());
        variables.insert("clip_bytes".to_owned(), load::CLIP.len().into());
        Ok(Self {
            cluster,
            yin: binary.yin.clone(),
            client: Client::new(base),
            variables,
            round: 0,
            cpu: Duration::ZERO,
        })
    }

    /// Returns the routes and commands of this build. A node has metrics for each row of its route tables.
    pub(super) fn interfaces(&self) -> Result<Vec<String>> {
        let metrics = query_text(self.cluster.first_data(), "metrics")?;
        let routes = metrics.lines().filter_map(|line| {
            let labels = line.strip_prefix("yin_http_requests_total{")?;
            let label = |name| labels.split_once(name)?.1.split('"').next();
            let route = label("route=\"").filter(|it| it.starts_with('/'))?;
            Some(format!("{} {route}", label("method=\"")?))
        });
        let mut all = Vec::from_iter(routes);
        ensure!(!all.is_empty(), "the metrics name no route");
        let mut help = command(&self.yin);
        help.arg("--help");
        let help = run(help)?;
        let names = help
            .lines()
            .filter_map(|it| it.strip_prefix("  ")?.split(' ').next());
        let names = names.filter(|it| it.starts_with(char::is_alphabetic));
        all.extend(names.map(|it| format!("{OPERATOR} {it}")));
        all.sort();
        all.dedup();
        Ok(all)
    }

    /// Performs `step`, and returns its cost. An error response is an error, and so is a write that logs nothing.
    pub(super) async fn perform(&mut self, step: &Step, round: usize) -> Result<Cost> {
        self.round = round;
        let arguments = step.arguments.iter().map(|it| self.expand(it));
        let arguments = arguments.collect::<Result<Vec<_>>>()?;
        let applied = step.is_logged.then(|| self.applied()).transpose()?;
        let pid = self.cluster.pids()[0];
        let before = cpu_when_idle(pid)?;
        let (headers, body) = if step.who == OPERATOR {
            let mut yin = command(&self.yin);
            yin.arg(&step.route.1).args(arguments);
            yin.env("YIN_DATA", self.cluster.first_data());
            (HeaderMap::new(), printed(yin)?)
        } else {
            send(self.request(step, &arguments)?).await?
        };
        self.cpu = cpu_when_idle(pid)?;
        if let Some(applied) = applied {
            ensure!(self.applied()? > applied, "the write changed nothing");
        }
        for (name, source) in &step.captures {
            let value = capture(source, &headers, &body)
                .with_context(|| format!("the response has no {source}"))?;
            self.variables.insert(name.clone(), value);
        }
        Ok(Cost {
            cpu: self.cpu.saturating_sub(before),
            bytes: body.len(),
        })
    }

    /// Waits until the node has finished its background work, and returns its CPU time since the last step.
    pub(super) fn finish_work(&self) -> Result<Duration> {
        let pids = self.cluster.pids();
        rest(&pids);
        Ok(cpu_when_idle(pids[0])?.saturating_sub(self.cpu))
    }

    fn applied(&self) -> Result<u64> {
        let status = query(self.cluster.first_data(), "status")?;
        status["applied_index"]
            .as_u64()
            .context("the status has no applied position")
    }

    /// Replaces each `<name>` in `text` by that variable.
    fn expand(&self, text: &str) -> Result<String> {
        let Some((before, rest)) = text.split_once('<') else {
            return Ok(text.to_owned());
        };
        let (name, after) = rest.split_once('>').context("a variable does not end")?;
        let round = self.round.into();
        let value = match self.variables.get(name) {
            Some(Value::Array(values)) => values.get(self.round),
            None if name == "round" => Some(&round),
            value => value,
        };
        let value = value.with_context(|| format!("<{name}> has no value"))?;
        let value = value
            .as_str()
            .map_or_else(|| value.to_string(), str::to_owned);
        Ok(format!("{before}{value}{}", self.expand(after)?))
    }

    fn request(&self, step: &Step, arguments: &[String]) -> Result<RequestBuilder> {
        let mut path = step.route.1.replace('*', "");
        let mut others = Vec::new();
        for argument in arguments {
            match argument.split_once('=') {
                Some(("url", url)) if url.starts_with('/') => url.clone_into(&mut path),
                Some((name, value)) if path.contains(&format!("{{{name}}}")) => {
                    path = path.replace(&format!("{{{name}}}"), value);
                }
                _ => others.push(argument.as_str()),
            }
        }
        let mut request = self
            .client
            .raw(step.route.0.parse()?, &path)
            .timeout(RESPONSE_MAX);
        if step.who != "guest" {
            request = request.bearer_auth(self.expand(&format!("<{}_token>", step.who))?);
        }
        for argument in others {
            request = match (argument, argument.split_once('=')) {
                ("@clip", _) => request.body(load::CLIP),
                ("@image", _) => request.body(IMAGE),
                ("@captions", _) => request.body("WEBVTT\n\n00:00.000 --> 00:00.500\nHello\n"),
                _ if argument.starts_with('{') => request
                    .header("content-type", "application/json")
                    .body(argument.to_owned()),
                (_, Some((field, "@clip"))) => {
                    let form = Form::new().text("title", "dance #viral");
                    request.multipart(form.part(field.to_owned(), Part::bytes(load::CLIP)))
                }
                (_, Some((name, value))) if name.starts_with(char::is_uppercase) => {
                    request.header(name, value)
                }
                (_, Some((name, value))) => request.query(&[(name, value)]),
                (_, None) => bail!("`{argument}` is no argument"),
            };
        }
        Ok(request)
    }
}

/// Returns the response, if it is a success. Of an event stream, it reads only the first part.
async fn send(request: RequestBuilder) -> Result<(HeaderMap, Vec<u8>)> {
    let mut response = request.send().await?;
    let headers = response.headers().clone();
    let is_stream = headers
        .get("content-type")
        .is_some_and(|it| it.as_bytes().starts_with(b"text/event-stream"));
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        body.extend_from_slice(&chunk);
        if is_stream {
            break;
        }
    }
    let status = response.status();
    let start = String::from_utf8_lossy(&body[..body.len().min(300)]);
    // The Douyin API sends most errors with the status 200.
    let has_failed = start
        .strip_prefix(r#"{"status_code":"#)
        .is_some_and(|it| !it.starts_with('0'));
    ensure!(status.is_success() && !has_failed, "{status} {start}");
    Ok((headers, body))
}

/// Runs a command, and returns its output. It may exit with 3, which reports a warning: the filled videos have no files.
fn printed(mut command: Command) -> Result<Vec<u8>> {
    let output = command.output()?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(
        matches!(output.status.code(), Some(0 | 3)),
        "{}: {errors:.300}",
        output.status
    );
    Ok(output.stdout)
}

/// Returns the value at a JSON pointer, or a header. Of a URL, it returns the path and the query.
fn capture(source: &str, headers: &HeaderMap, body: &[u8]) -> Option<Value> {
    let value = if source.starts_with('/') {
        serde_json::from_slice::<Value>(body)
            .ok()?
            .pointer_mut(source)?
            .take()
    } else {
        headers.get(source)?.to_str().ok()?.into()
    };
    let url = value.as_str().and_then(|it| it.strip_prefix("http://"));
    let path = url.and_then(|it| Some(it[it.find('/')?..].into()));
    Some(path.unwrap_or(value))
}
