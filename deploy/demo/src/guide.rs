//! Prints the URLs and example commands once the demo is ready.
use crate::cluster::Cluster;
use crate::layout::{NODES, Part};
use crate::progress::print_line;
use crate::sample::{ADMIN, PASSWORD, PEOPLE};

/// Prints the guide. `in_background` means that the cluster continues after this program.
pub(crate) fn print(cluster: &Cluster, in_background: bool) {
    let layout = cluster.layout();
    let urls: [String; NODES] = std::array::from_fn(|node| layout.http_url(node));
    let [first, second, third] = &urls;
    let yin = cluster
        .yin()
        .map(|yin| yin.display().to_string())
        .unwrap_or_default();
    let data = layout.data.display();
    let node1 = layout.data_of(Part::Node(0));
    let pages: [String; NODES] = std::array::from_fn(|node| {
        let port = layout.admin_address(node).port();
        let token = layout.data_of(Part::Node(node)).join("admin.token");
        format!(
            "             http://localhost:{port}/, password in {}",
            token.display()
        )
    });
    let user = PEOPLE[0];
    let ending = if in_background {
        "`make stop` stops them."
    } else {
        "Ctrl-C stops them; the data is kept."
    };
    print_line(format_args!(
        r#"
Three nodes and an S3 server are running. {ending}

  users      {people}; all have the password {PASSWORD}
  admin      {ADMIN}, who has an open report to handle at {first}/#/moderation
  logs       {data}/logs
  cluster    {first}/#/admin shows her the nodes, also while one fails
  operators  each node has an operator page for the whole cluster; use any user name
{pages}

Try these commands in another terminal:

  # read the feed from the second node
  curl -s '{second}/v1/feeds/latest?limit=1'; echo

  # log in on the first node, and use the token immediately on the third
  token=$(curl -s -d '{{"name": "{user}", "password": "{PASSWORD}"}}' {first}/v1/sessions | sed 's/.*"token":"\([^"]*\)".*/\1/')
  curl -s -H "Authorization: Bearer $token" {third}/v1/me; echo

  # show each node's role and replication progress; then verify all counters
  {yin} status --data {node1}
  {yin} verify --data {node1}

  # kill one node, query another, and restart the first
  make node-kill N=1
  curl -s -H "Authorization: Bearer $token" {second}/v1/me; echo
  make node-start N=1

Open {first}/ in a browser, and log in as {user}. {second}/ and {third}/ serve the same app.
Like two videos of one topic, such as #cats, and reload: "For you" then shows more of it.
{first}/v1/docs describes the API."#,
        people = PEOPLE.join(", "),
        pages = pages.join("\n"),
        node1 = node1.display(),
    ));
}
