"""S3 servers of other projects. Each is installed into the cache once, and starts with the buckets in BUCKETS."""
import base64
import hashlib
import inspect
import os
import pathlib
import shutil
import subprocess

from cluster import ROOT, Loopback, Servers, free_port, until

BUCKETS = ["yin", "backups", "other"]
CACHE = pathlib.Path(os.environ.get("YIN_CACHE", pathlib.Path.home() / ".cache/yin"))


def run(*command, env=None):
    """Returns what a command prints. A failure raises OSError, which `until` retries."""
    done = subprocess.run(command, env=env, capture_output=True, text=True, check=False, timeout=300)
    if done.returncode:
        raise OSError(f"{command}: {done.stdout}{done.stderr}")
    return done.stdout


def installed(recipe):
    """Returns the folder into which `recipe` has installed its programs. A changed recipe gets a new folder."""
    version = hashlib.sha256(inspect.getsource(recipe).encode()).hexdigest()[:8]
    folder = CACHE / "tools/stores" / f"{recipe.__name__}-{version}"
    if not (folder / "done").exists():
        if folder.exists():
            shutil.rmtree(folder)
        folder.mkdir(parents=True)
        recipe(folder)
        (folder / "done").touch()
    return folder


def conda_forge(folder):
    packages = ["garage=2.2.0", "minio-server=2025.01.20.14.49.07", "minio-client=2025.08.13.08.35.41", "rclone=1.73.3"]
    subprocess.run(["micromamba", "create", "--yes", "--quiet", "--prefix", folder / "conda", "--override-channels",
                    "--channel", "conda-forge", *packages], check=True)
    (folder / "bin").symlink_to("conda/bin")


def versitygw(folder):
    subprocess.run([ROOT / "tests/scripts/go.sh", "install", "github.com/versity/versitygw/cmd/versitygw@v1.12.0"],
                   env=os.environ | {"GOBIN": str(folder / "bin")}, check=True)


def s3proxy(folder):
    # Its own dependencies do not fit together: it needs newer jackson-annotations.
    (folder / "pom.xml").write_text("""<project xmlns="http://maven.apache.org/POM/4.0.0">
      <modelVersion>4.0.0</modelVersion><groupId>yin</groupId><artifactId>s3proxy</artifactId><version>1</version>
      <dependencies>
        <dependency><groupId>org.gaul</groupId><artifactId>s3proxy</artifactId><version>4.4.0</version></dependency>
        <dependency><groupId>com.fasterxml.jackson.core</groupId><artifactId>jackson-annotations</artifactId>
          <version>2.23</version></dependency>
      </dependencies></project>""")
    subprocess.run(["mvn", "--batch-mode", "--strict-checksums", "--quiet", "--file", folder / "pom.xml",
                    "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies",
                    f"-DoutputDirectory={folder}/jars"], check=True)
    (folder / "bin").mkdir()
    (folder / "bin/s3proxy").write_text(f'#!/bin/sh\nexec java -cp "{folder}/jars/*" org.gaul.s3proxy.Main "$@"\n')
    (folder / "bin/s3proxy").chmod(0o755)


class S3Server(Servers):
    """A subclass has the `name` of its program, the `recipe` that installs it, and its `arguments`."""

    region = "us-east-1"
    access_key = "root-user"
    secret_key = "root-secret"
    path = ""

    def __init__(self, work):
        self.tools = installed(type(self).recipe) / "bin"
        super().__init__(self.tools / self.name, work, Loopback())
        self.data = self.work / self.name
        self.data.mkdir()
        self.address = f"127.0.0.1:{free_port()}"
        self.endpoint = f"http://{self.address}{self.path}"
        self.environment["HOME"] = str(self.work)

    def start_all(self):
        self.serve()
        for bucket in BUCKETS:
            self.request("PUT", f"/{bucket}")

    def serve(self):
        """Starts the process, also after `shut_down`, and waits until it responds."""
        self.start(self.name, *self.arguments())
        until(self.name, self.probe)

    def shut_down(self):
        process = self.processes.pop(self.name)
        process.terminate()
        process.wait()

    def probe(self):
        return self.request("GET", "/")

    def settings(self, bucket="yin"):
        """The environment with which a node uses `bucket`."""
        values = {"ENDPOINT": self.endpoint, "BUCKET": bucket, "REGION": self.region, "PATH_STYLE": "true",
                  "ACCESS_KEY": self.access_key, "SECRET_KEY": self.secret_key}
        return {f"YIN_S3_{name}": value for name, value in values.items()}

    def remote(self, remote):
        """The environment that defines this server as a remote of rclone."""
        values = {"TYPE": "s3", "PROVIDER": "Other", "ENDPOINT": self.endpoint, "REGION": self.region,
                  "ACCESS_KEY_ID": self.access_key, "SECRET_ACCESS_KEY": self.secret_key}
        return {f"RCLONE_CONFIG_{remote}_{name}": value for name, value in values.items()}

    def request(self, method, path, body=""):
        md5 = base64.b64encode(hashlib.md5(body.encode()).digest()).decode()
        return run("curl", "--silent", "--show-error", "--fail-with-body", "--aws-sigv4", f"aws:amz:{self.region}:s3",
                   "--user", f"{self.access_key}:{self.secret_key}", "--request", method, "--data-binary", body,
                   "--header", f"x-amz-content-sha256: {hashlib.sha256(body.encode()).hexdigest()}",
                   "--header", f"Content-MD5: {md5}", "--header", "Content-Type: application/xml",
                   self.endpoint + path, env=self.environment)


class Minio(S3Server):
    name = "minio"
    recipe = conda_forge

    def arguments(self):
        self.environment |= {"MINIO_ROOT_USER": self.access_key, "MINIO_ROOT_PASSWORD": self.secret_key,
                             "MINIO_BROWSER": "off", "MINIO_UPDATE": "off",
                             "MC_HOST_minio": f"http://{self.access_key}:{self.secret_key}@{self.address}"}
        return ["server", "--address", self.address, self.data]

    def admin(self, words):
        return run(self.tools / "mc", *words.split(), env=self.environment)


class Garage(S3Server):
    name = "garage"
    recipe = conda_forge
    region = "garage"
    access_key = "GK" + "1" * 24
    secret_key = "2" * 64

    def start_all(self):
        config = self.work / "garage.toml"
        rpc = f"127.0.0.1:{free_port()}"
        config.write_text(f"""
            metadata_dir = "{self.data}/meta"
            data_dir = "{self.data}/data"
            replication_factor = 1
            rpc_bind_addr = "{rpc}"
            rpc_public_addr = "{rpc}"
            rpc_secret = "{"3" * 64}"
            [s3_api]
            s3_region = "{self.region}"
            api_bind_addr = "{self.address}"
        """)
        self.environment["GARAGE_CONFIG_FILE"] = str(config)
        self.serve()
        self.admin(f"layout assign --zone one --capacity 1G {self.admin('node id --quiet')[:16]}")
        self.admin("layout apply --version 1")
        self.admin(f"key import --yes {self.access_key} {self.secret_key}")
        for bucket in BUCKETS:
            self.admin(f"bucket create {bucket}")
            self.admin(f"bucket allow --read --write {bucket} --key {self.access_key}")

    def arguments(self):
        return ["server"]

    def probe(self):
        return self.admin("status")

    def admin(self, words):
        return run(self.program, *words.split(), env=self.environment)


class Rclone(S3Server):
    """It responds to a range with status 200."""

    name = "rclone"
    recipe = conda_forge

    def arguments(self):
        return ["serve", "s3", "--addr", self.address, "--auth-key", f"{self.access_key},{self.secret_key}", self.data]


class Versity(S3Server):
    name = "versitygw"
    recipe = versitygw

    def arguments(self):
        users = self.work / "versitygw-users"
        users.mkdir(exist_ok=True)
        self.environment |= {"ADMIN_ACCESS_KEY": self.access_key, "ADMIN_SECRET_KEY": self.secret_key,
                             "ADMIN_ENDPOINT_URL": self.endpoint}
        return ["--quiet", "--port", self.address, "--iam-dir", users, "--region", self.region,
                "--access", self.access_key, "--secret", self.secret_key, "posix", self.data]

    def admin(self, words):
        return run(self.program, "admin", *words.split(), env=self.environment)


class S3Proxy(S3Server):
    """Its endpoint has a path."""

    name = "s3proxy"
    recipe = s3proxy
    path = "/storage/s3"

    def arguments(self):
        properties = self.work / "s3proxy.properties"
        properties.write_text(f"""
            s3proxy.endpoint=http://{self.address}
            s3proxy.service-path={self.path}
            s3proxy.authorization=aws-v4
            s3proxy.identity={self.access_key}
            s3proxy.credential={self.secret_key}
            jclouds.provider=filesystem-nio2
            jclouds.filesystem.basedir={self.data}
        """)
        return ["--properties", properties]
