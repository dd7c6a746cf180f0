"""Starts Garage and MinIO for buckets.py, each with the buckets in BUCKETS."""
import base64
import hashlib
import subprocess

from cluster import Loopback, Servers, free_port, until

BUCKETS = ["yin", "backups", "other"]


def run(*command, env=None):
    """Returns what a command prints. A failure raises OSError, which `until` retries."""
    done = subprocess.run(command, env=env, capture_output=True, text=True, check=False, timeout=300)
    if done.returncode:
        raise OSError(f"{command}: {done.stdout}{done.stderr}")
    return done.stdout


class S3Server(Servers):
    def __init__(self, tools, work):
        super().__init__(tools / self.name, work, Loopback())
        self.tools = tools
        self.address = f"127.0.0.1:{free_port()}"
        self.endpoint = f"http://{self.address}"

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
    region = "us-east-1"
    access_key = "minio-user"
    secret_key = "minio-secret"

    def start_all(self):
        self.environment |= {"MINIO_ROOT_USER": self.access_key, "MINIO_ROOT_PASSWORD": self.secret_key,
                             "MINIO_BROWSER": "off", "MINIO_UPDATE": "off", "HOME": str(self.work),
                             "MC_HOST_minio": f"http://{self.access_key}:{self.secret_key}@{self.address}"}
        self.start("minio", "server", "--address", self.address, self.work / "minio")
        until("MinIO", lambda: self.request("GET", "/"))
        for bucket in BUCKETS:
            self.request("PUT", f"/{bucket}")

    def admin(self, words):
        return run(self.tools / "mc", *words.split(), env=self.environment)


class Garage(S3Server):
    name = "garage"
    region = "garage"
    access_key = "GK" + "1" * 24
    secret_key = "2" * 64

    def start_all(self):
        config = self.work / "garage.toml"
        rpc = f"127.0.0.1:{free_port()}"
        config.write_text(f"""
            metadata_dir = "{self.work}/garage/meta"
            data_dir = "{self.work}/garage/data"
            replication_factor = 1
            rpc_bind_addr = "{rpc}"
            rpc_public_addr = "{rpc}"
            rpc_secret = "{"3" * 64}"
            [s3_api]
            s3_region = "{self.region}"
            api_bind_addr = "{self.address}"
        """)
        self.environment["GARAGE_CONFIG_FILE"] = str(config)
        self.start("garage", "server")
        until("Garage", lambda: self.admin("status"))
        self.admin(f"layout assign --zone one --capacity 1G {self.admin('node id --quiet')[:16]}")
        self.admin("layout apply --version 1")
        self.admin(f"key import --yes {self.access_key} {self.secret_key}")
        for bucket in BUCKETS:
            self.admin(f"bucket create {bucket}")
            self.admin(f"bucket allow --read --write {bucket} --key {self.access_key}")

    def admin(self, words):
        return run(self.program, *words.split(), env=self.environment)
