//! Prints what to open and try when everything runs.
use crate::cluster::Cluster;
use crate::layout::{NODES, Part};
use crate::progress::say;
use crate::sample::{PASSWORD, PEOPLE};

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
    let user = PEOPLE[0];
    let ending = if in_background {
        "It runs in the background until `make stop`."
    } else {
        "Ctrl-C ends it; the data stays."
    };
    say(format_args!(
        r#"
Three nodes and an S3 run on this machine. {ending}

  people     {people}; all have the password {PASSWORD}
  logs       {data}/logs
  operators  http://{page}/ shows the whole cluster. Use any user name, and the password
             in {node1}/admin.token

Try, in another terminal:

  # the feed, from the second node
  curl -s '{second}/douyin/feed/' | head -c 600; echo

  # log in at the first node, use the token at the third, without waiting
  token=$(curl -s -X POST '{first}/douyin/user/login/?username={user}&password={PASSWORD}' | sed 's/.*"token":"\([^"]*\)".*/\1/')
  curl -s "{third}/douyin/user/?token=$token"; echo

  # who leads, who follows, how far each is; then recount every counter
  {yin} status --data {node1}
  {yin} verify --data {node1}

  # kill -9 one node, ask the others, bring it back
  make node-kill N=1
  curl -s "{second}/douyin/user/?token=$token"; echo
  make node-start N=1

Open {first}/ to watch, and log in as {user} to take part. ({second}/ and {third}/ show the same.)"#,
        people = PEOPLE.join(", "),
        page = layout.admin_address(0),
        node1 = node1.display(),
    ));
}
