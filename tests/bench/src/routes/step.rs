//! Parses the table of requests and commands. The head of `steps.txt` describes its format.
use std::collections::BTreeMap;

use anyhow::{Context as _, Result, bail};

/// The `who` of an operator's command.
pub(super) const OPERATOR: &str = "yin";

#[derive(Default)]
pub(super) struct Table {
    pub(super) stories: Vec<Story>,
    /// The routes and commands that are not run, each with the reason.
    pub(super) skipped: BTreeMap<String, String>,
}

/// Steps that can be repeated in this order, unless the story runs only once.
#[derive(Default)]
pub(super) struct Story {
    pub(super) is_once: bool,
    pub(super) steps: Vec<Step>,
}

pub(super) struct Step {
    /// The line without its captures.
    pub(super) label: String,
    pub(super) is_timed: bool,
    /// Whether the step must add an entry to the log.
    pub(super) is_logged: bool,
    pub(super) who: String,
    /// The method and the path pattern, or `yin` and its command.
    pub(super) route: (String, String),
    pub(super) arguments: Vec<String>,
    /// Variables, each with a JSON pointer into the response or the name of a header.
    pub(super) captures: Vec<(String, String)>,
}

impl Table {
    pub(super) fn parse(text: &str) -> Result<Self> {
        let mut table = Self::default();
        for paragraph in text.split("\n\n") {
            let mut story = Story::default();
            for line in paragraph.lines().filter(|it| !it.starts_with('#')) {
                if line == "once" {
                    story.is_once = true;
                } else if let Some(rest) = line.strip_prefix("skip ") {
                    let (routes, reason) =
                        rest.split_once(": ").context("a skip needs a reason")?;
                    let routes = routes.split(", ");
                    table
                        .skipped
                        .extend(routes.map(|it| (it.to_owned(), reason.to_owned())));
                } else {
                    story
                        .steps
                        .push(Step::parse(line).with_context(|| format!("in `{line}`"))?);
                }
            }
            table.stories.push(story);
        }
        Ok(table)
    }

    /// Returns whether `route`, such as `GET /v1/me` or `yin status`, is timed or skipped.
    pub(super) fn lists(&self, route: &str) -> bool {
        let mut steps = self.stories.iter().flat_map(|it| &it.steps);
        self.skipped.contains_key(route) || steps.any(|it| it.is_timed && it.name() == route)
    }
}

impl Step {
    fn parse(line: &str) -> Result<Self> {
        let (request, captures) = line.split_once(" -> ").unwrap_or((line, ""));
        let label = request.trim_start_matches(['+', '~']);
        let mut words = label.split_whitespace().map(str::to_owned);
        let who = words.next().context("no user")?;
        let method = if who == OPERATOR {
            Some(who.clone())
        } else {
            words.next()
        };
        let Some(route) = method.zip(words.next()) else {
            bail!("no route");
        };
        let captures = captures.split_whitespace().map(|it| {
            let (name, source) = it.split_once('=').context("a capture needs a name")?;
            Ok((name.to_owned(), source.to_owned()))
        });
        Ok(Self {
            label: label.to_owned(),
            is_timed: !line.starts_with('+'),
            is_logged: !line.starts_with(['+', '~'])
                && !["GET", "HEAD", OPERATOR].contains(&&*route.0),
            who,
            route,
            arguments: words.collect(),
            captures: captures.collect::<Result<_>>()?,
        })
    }

    pub(super) fn name(&self) -> String {
        format!("{} {}", self.route.0, self.route.1)
    }
}
