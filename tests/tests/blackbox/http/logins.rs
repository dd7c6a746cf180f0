//! Guessing a password at all nodes is as slow as at one node, and the owner can still log in.
use harness::client::{Client, Outcome};
use harness::wait::{self, TIMEOUT};
use tests::cluster::Cluster;
use tokio::task::JoinSet;

const GUESSES: usize = 300;
const LOGIN: &str = "/douyin/user/login/";

async fn log_in(client: &Client, password: &str) -> Outcome {
    let parameters = [("username", "anna"), ("password", password)];
    client.try_post(LOGIN, &parameters).await
}

/// Checks that the owner can log in at each node. A busy node may fail to decide, but must not throttle the owner.
async fn owner_gets_in(cluster: &Cluster) {
    for client in cluster.clients() {
        wait::until("the owner to get in", TIMEOUT, || async {
            match log_in(&client, "secret-1").await {
                Outcome::NotApplied(reason) | Outcome::Unknown(reason) => {
                    assert!(!reason.starts_with("429"), "throttled: {reason}");
                    None
                }
                Outcome::Responded(body) => {
                    assert_eq!(body["status_code"], 0, "{body}");
                    Some(())
                }
            }
        })
        .await;
    }
}

#[tokio::test]
async fn slow_hundreds_of_guesses_at_all_nodes_are_some_ten_and_the_owner_gets_in() {
    let cluster = Cluster::start(3).await;
    cluster.nodes[0].client().register("anna").await;
    let unauthenticated: Vec<Client> = (1..=6)
        .map(|last| Client::at_address(String::new(), Some([127, 0, 1, last].into())))
        .collect();
    let mut guesses = JoinSet::new();
    for number in 0..GUESSES {
        let outsider = &unauthenticated[number / 3 % unauthenticated.len()];
        let client = outsider.at(&cluster.nodes[number % 3].url());
        guesses.spawn(async move { log_in(&client, &format!("guess-{number}")).await });
    }
    for _ in 0..5 {
        owner_gets_in(&cluster).await;
    }
    let mut checked = 0;
    while let Some(guess) = guesses.join_next().await {
        match guess.expect("no guess panics") {
            Outcome::Responded(body) => {
                assert_eq!(body["status_code"], 2003, "{body}");
                checked += 1;
            }
            // Whatever the cause, the guesser learns nothing about the password.
            Outcome::NotApplied(_) | Outcome::Unknown(_) => {}
        }
    }
    println!("{checked} of {GUESSES} guesses were checked");
    // Some ten at each node: one that gets no response from the leader in time counts wrong passwords on its own.
    // A new leader begins to count again.
    assert!(checked <= GUESSES / 5, "{checked}");
    owner_gets_in(&cluster).await;

    let log = || cluster.nodes.iter().map(|node| node.log());
    let guesser = unauthenticated[0].at(&cluster.nodes[0].url());
    let lines = wait::until("the log to tell of it", TIMEOUT, || async {
        // A busy node may have checked too few for a pause.
        drop(log_in(&guesser, "guess-again").await);
        let lines = log().map(|log| log.matches("many wrong passwords").count());
        Some(lines.sum::<usize>()).filter(|lines| *lines > 0)
    })
    .await;
    assert!(lines <= GUESSES / 5, "{lines} lines, one for each pause");
    assert!(log().all(|log| !log.contains("guess-")), "no passwords");
    // Each line names the trace of its request.
    let text: String = log().collect();
    let mut pauses = text
        .lines()
        .filter(|it| it.contains("many wrong passwords"));
    assert!(pauses.all(|it| it.contains("\"trace_id\":")), "{text}");
}
