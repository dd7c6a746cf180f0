//! `yin members`: lists the members as one node sees them.
use anyhow::Result;

use crate::admin::protocol::MemberInfo;
use crate::cli::client::{self, AdminArgs};
use crate::cli::output::{self, gib, table};

pub(crate) async fn run(args: &AdminArgs) -> Result<()> {
    let members: Vec<MemberInfo> = client::get(&args.data, "/members").await?;
    output::print(args, &members, |members| text(members))
}

fn text(members: &[MemberInfo]) -> String {
    let header = [
        "node",
        "alive",
        "role",
        "cluster",
        "http",
        "zone",
        "version",
        "applied",
        "load",
        "free disk",
        "rtt ms",
        "clock ms",
    ];
    let rows = members.iter().map(|member| {
        [
            member.node.to_string(),
            if member.is_alive { "yes" } else { "NO" }.to_owned(),
            member.role.clone(),
            member.cluster_address.clone(),
            member.http_url.clone(),
            member.zone.clone(),
            member.version.clone(),
            member.applied.to_string(),
            member.load.to_string(),
            gib(member.disk_free_bytes),
            member
                .round_trip_ms
                .map_or_else(|| "-".to_owned(), |ms| format!("{ms:.2}")),
            member
                .clock_offset_ms
                .map_or_else(|| "-".to_owned(), |ms| format!("{ms:+}")),
        ]
    });
    table(std::iter::once(header.map(str::to_owned)).chain(rows))
}
