# shellcheck shell=bash disable=SC2034,SC2154  # run.sh sets and uses the other half
# The S3 servers that run.sh tries. Each has two functions:
#   install_NAME DIR    installs the pinned version into an empty folder, from a public package registry
#   start_NAME DIR      replaces this process by the server, which listens on 127.0.0.1:$port, keeps its
#                       buckets in $data, and knows the keys $access_key and $secret_key

servers=(versitygw rclone s3rver s3proxy s3mock)
# s3rver knows no other keys.
access_key=S3RVER
secret_key=S3RVER

# versitygw 1.8.0, Go
install_versitygw() {
    GOBIN=$1 "$YIN_ROOT/tests/scripts/go.sh" install github.com/versity/versitygw/cmd/versitygw@v1.8.0
}
start_versitygw() {
    exec "$1/versitygw" --quiet --port "127.0.0.1:$port" --region us-east-1 \
        --access "$access_key" --secret "$secret_key" posix "$data"
}

# rclone 1.75.2, Go. It responds to a range with status 200.
install_rclone() {
    GOBIN=$1 go install github.com/rclone/rclone@v1.75.2
}
start_rclone() {
    exec "$1/rclone" serve s3 --addr "127.0.0.1:$port" --auth-key "$access_key,$secret_key" "$data"
}

# s3rver 3.7.1, npm. It responds some ranges with the whole object, and cannot abort an upload.
install_s3rver() {
    npm install --prefix "$1" --no-audit --no-fund --ignore-scripts --silent s3rver@3.7.1
}
start_s3rver() {
    exec node "$1/node_modules/.bin/s3rver" --silent --address 127.0.0.1 --port "$port" --directory "$data"
}

# S3Proxy 4.1.0, Maven. Its own dependencies do not fit together: it needs newer jackson-annotations.
# Here its endpoint has a path.
path_of_s3proxy=/storage/s3
install_s3proxy() {
    cat >"$1/pom.xml" <<'XML'
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>yin</groupId><artifactId>s3proxy</artifactId><version>1</version>
  <dependencies>
    <dependency><groupId>org.gaul</groupId><artifactId>s3proxy</artifactId><version>4.1.0</version></dependency>
    <dependency><groupId>com.fasterxml.jackson.core</groupId><artifactId>jackson-annotations</artifactId>
      <version>2.22</version></dependency>
  </dependencies>
</project>
XML
    mvn --batch-mode --strict-checksums --quiet --file "$1/pom.xml" \
        org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy-dependencies -DoutputDirectory="$1/jars"
}
start_s3proxy() {
    cat >"$data.properties" <<PROPERTIES
s3proxy.endpoint=http://127.0.0.1:$port
s3proxy.service-path=$path_of_s3proxy
s3proxy.authorization=aws-v4
s3proxy.identity=$access_key
s3proxy.credential=$secret_key
jclouds.provider=filesystem-nio2
jclouds.filesystem.basedir=$data
PROPERTIES
    exec java -cp "$1/jars/*" org.gaul.s3proxy.Main --properties "$data.properties"
}

# Adobe S3Mock 5.2.0, Maven
install_s3mock() {
    mvn --batch-mode --strict-checksums --quiet org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy \
        -Dartifact=com.adobe.testing:s3mock:5.2.0:jar:exec -DoutputDirectory="$1"
}
start_s3mock() {
    exec java -jar "$1/s3mock-5.2.0-exec.jar" --server.port=0 --http.port="$port" \
        --com.adobe.testing.s3mock.http-port="$port" \
        --com.adobe.testing.s3mock.store.root="$data" \
        --com.adobe.testing.s3mock.store.retainFilesOnExit=true
}

# Garage 2.2.0, MinIO 2025-01-20 with its client, and rclone 1.73.3, conda-forge. tests/clients/buckets.py starts them.
install_garage_minio() {
    micromamba create --yes --quiet --prefix "$1/conda" --override-channels --channel conda-forge \
        garage=2.2.0 minio-server=2025.01.20.14.49.07 minio-client=2025.08.13.08.35.41 rclone=1.73.3
}

# yin's own server, to try this script without an installation: run.sh yin
install_yin() {
    true
}
start_yin() {
    exec "$yin" dev s3 --dir "$data" --listen "127.0.0.1:$port" --bucket unused
}
