#!/usr/bin/env python3
"""Runs the reconnection loops of docs/guides/notifications.md in Chromium, okhttp-sse and httpx-sse, through nginx
with its default settings. Their node is stopped, and later killed, while messages are sent at another node. Each
client must receive every message once and in order, and must stop when its session ends.

    tests/clients/events.py --yin PATH

The libraries are installed in a temporary directory. Needs Chromium, Maven and a JDK."""
import argparse
import contextlib
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile

from cluster import ROOT, Cluster, free_port, register, until, v1
from proxies import use_tools

LOOPS = dict(re.findall(r"```(\w+)\n(.*?)```", (ROOT / "docs/guides/notifications.md").read_text(), re.S))
# Each client prints its events and its final status as JSON lines.
MAINS = {
    "js": """const print = (it) => console.log(JSON.stringify(it));
        follow(location.origin, location.hash.slice(1), print).then((status) => print({status}));""",
    "java": """class Main { public static void main(String[] arguments) throws Exception {
        var out = new java.io.PrintStream(System.out, true, "UTF-8");
        out.println("{\\"status\\":" + Events.follow(arguments[0], arguments[1], out::println) + "}"); } }""",
    "python": """import json, sys
show = lambda it: print(json.dumps(it), flush=True)
show({"status": follow(*sys.argv[1:], show)})""",
}
NGINX = """
daemon off; pid {work}/nginx.pid; events {{}}
http {{
    log_format status "$status $http_user_agent"; access_log {work}/status.log status;
    client_body_temp_path {work}/t; proxy_temp_path {work}/t; fastcgi_temp_path {work}/t;
    uwsgi_temp_path {work}/t; scgi_temp_path {work}/t;
    server {{ listen 127.0.0.1:{port}; location /v1/ {{ proxy_pass {node}; }} location / {{ root {work}; }} }}
}}"""


def install(site):
    """Returns the command of each client, by a part of its User-Agent."""
    def run(*command):
        subprocess.run(command, check=True, timeout=900)

    source = {language: LOOPS[language] + main for language, main in MAINS.items()}
    pathlib.Path("index.html").write_text(f"<script>{source['js']}</script>")
    pathlib.Path("Main.java").write_text(source["java"])
    pathlib.Path("main.py").write_text(source["python"])
    run(sys.executable, "-m", "venv", "venv")
    run("venv/bin/pip", "install", "--quiet", "--disable-pip-version-check", "httpx==0.29.0", "httpx-sse==0.4.3")
    run("mvn", "--batch-mode", "--strict-checksums", "--quiet", "-f", ROOT / "tests/clients/events/pom.xml", "dependency:copy-dependencies",
        f"-DoutputDirectory={os.getcwd()}/java")
    run("javac", "-cp", "java/*", "Main.java")
    chromium = subprocess.check_output(ROOT / "tests/scripts/chromium.sh", text=True).strip()
    return {
        "Chrome": lambda token: [chromium, "--headless", "--no-sandbox", "--no-proxy-server", "--user-data-dir=profile",
                                 "--enable-logging=stderr", "--remote-debugging-port=0", f"{site}/#{token}"],
        "okhttp": lambda token: ["java", "-cp", ".:java/*", "Main", site, token],
        "httpx": lambda token: ["env", "NO_PROXY=*", "venv/bin/python", "main.py", site, token],
    }


@contextlib.contextmanager
def started(name, command):
    with open(f"{name}.out", "w", encoding="utf-8") as output:
        process = subprocess.Popen(command, stdout=output, stderr=output, start_new_session=True)
    try:
        yield
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def received(client):
    """Returns the events that a client has printed. Chromium prints them inside its own log lines."""
    lines = re.findall(r'(?:^|\n|CONSOLE[^"\n]*")(\{"[^\n]*\})', pathlib.Path(f"{client}.out").read_text())
    return [json.loads(line) for line in lines]


def check(cluster, clients, ann, bob):
    sent = []

    def send(what):
        for _ in range(5):
            # Some parsers take U+2028 for the end of a line.
            body = {"text": f"{what} {len(sent)} 好\u2028."}
            key = {"Idempotency-Key": str(len(sent))}
            path = f"/conversations/{bob['user_id']}/messages"
            sent.append(until("a message", lambda: v1(cluster.urls[0], ann, "POST", path, body, key))["text"])

    def expect():
        for client in clients:
            def texts(client=client):
                return [it["message"]["text"] for it in received(client) if it.get("kind") == "message"]

            until(f"{client} to receive {sent[-1]!r}", lambda: sent[-1] in texts())
            assert texts() == sent, f"{client} received {texts()}"

    until("all clients to connect", lambda: all(map(received, clients)))
    send("connected")
    expect()
    for how in [signal.SIGTERM, signal.SIGKILL]:
        log = pathlib.Path("status.log")
        offset = len(log.read_text())
        cluster.kill(2, how)
        send(f"after {how.name}")
        until("a 502 for each client", lambda: all(re.search(f"502 .*{it}", log.read_text()[offset:]) for it in clients))
        cluster.start_node(2)
        send("restarted")
        expect()
    v1(cluster.urls[0], bob, "DELETE", "/me/sessions/current")
    for client in clients:
        until(f"{client} to stop", lambda: received(client)[-1] == {"status": 401})
        print(f"events: {client}: {len(sent)} messages once and in order across 2 restarts, then 401", flush=True)


def main():
    arguments = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    arguments.add_argument("--yin", default="yin", help="the binary")
    yin = arguments.parse_args().yin
    port = free_port()
    use_tools()
    with contextlib.ExitStack() as running:
        work = running.enter_context(tempfile.TemporaryDirectory())
        cluster = running.enter_context(Cluster(yin, work, 3))
        # The workers of nginx run as another user.
        os.chmod(work, 0o755)
        running.enter_context(contextlib.chdir(work))
        clients = install(f"http://127.0.0.1:{port}")
        pathlib.Path("nginx.conf").write_text(NGINX.format(work=work, port=port, node=cluster.urls[2]))
        running.enter_context(started("nginx", ["nginx", "-e", "stderr", "-c", f"{work}/nginx.conf"]))
        until("nginx", lambda: v1(f"http://127.0.0.1:{port}", None, "GET", "/site"))
        ann, bob = (register(cluster.urls[0], name) for name in ["ann", "bob"])
        for name, command in clients.items():
            running.enter_context(started(name, command(bob["token"])))
        check(cluster, clients, ann, bob)


if __name__ == "__main__":
    main()
