#!/usr/bin/env bash
# tus-java-client 0.5.1 sends the wrong bytes when an upload has expired between two attempts of its TusExecutor. It
# creates a new upload, but does not rewind the file: offset 0 gets the bytes from the start of the last request.
# The upload ends early, and makeAttempts() reports success.
#
# Expected: the new upload gets the whole file, or an exception. The program is the example of the library's README,
# which creates the TusUpload once, outside makeAttempt().
# Why it matters: the application believes that the file is uploaded. The server has an unfinished upload that
# begins in the middle of the file. Creating the TusUpload inside makeAttempt() avoids it.
#
# Seen on 2026-12-27. Needs Maven and a JDK.
set -euo pipefail

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
mvn --batch-mode --quiet dependency:copy -Dartifact=io.tus.java.client:tus-java-client:0.5.1 -DoutputDirectory=. >&2
printf AAAABBBBCCCCDD >file

cat >Main.java <<'JAVA'
import com.sun.net.httpserver.HttpServer;
import io.tus.java.client.*;
import java.io.*;
import java.net.*;
import java.util.*;

public class Main {
    public static void main(String[] arguments) throws Exception {
        // The first upload fails after 8 bytes, and has expired when the client returns.
        List<StringBuilder> uploads = new ArrayList<>();
        HttpServer server = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
        server.createContext("/", request -> {
            String body = new String(request.getRequestBody().readAllBytes());
            int status = 204;
            if (request.getRequestURI().getPath().equals("/files")) {
                uploads.add(new StringBuilder());
                request.getResponseHeaders().add("Location", "/files/" + uploads.size());
                status = 201;
            } else if (uploads.size() == 1 && uploads.get(0).length() == 8) {
                status = request.getRequestMethod().equals("HEAD") ? 404 : 503;
            } else {
                StringBuilder stored = uploads.get(uploads.size() - 1).append(body);
                request.getResponseHeaders().add("Upload-Offset", "" + stored.length());
            }
            request.getResponseHeaders().add("Tus-Resumable", "1.0.0");
            request.sendResponseHeaders(status, -1);
            request.close();
        });
        server.start();

        TusClient client = new TusClient();
        client.setUploadCreationURL(new URL("http://127.0.0.1:" + server.getAddress().getPort() + "/files"));
        client.enableResuming(new TusURLMemoryStore());
        try {
            for (boolean isShared : new boolean[] {true, false}) {
                uploads.clear();
                TusUpload shared = new TusUpload(new File("file"));
                client.enableResuming(new TusURLMemoryStore());
                boolean success = new TusExecutor() {
                    protected void makeAttempt() throws io.tus.java.client.ProtocolException, IOException {
                        TusUploader uploader = client.resumeOrCreateUpload(isShared ? shared : new TusUpload(new File("file")));
                        uploader.setRequestPayloadSize(4);
                        while (uploader.uploadChunk() > -1) {}
                        uploader.finish();
                    }
                }.makeAttempts();
                System.out.println((isShared ? "one TusUpload: " : "one per attempt: ") + success + " " + uploads);
            }
        } finally {
            server.stop(0);
        }
    }
}
JAVA
seen=$(timeout 120 java -cp tus-java-client-0.5.1.jar Main.java)
echo "$seen"
if [ "$seen" = $'one TusUpload: true [AAAABBBB, CCCCDD]\none per attempt: true [AAAABBBB, AAAABBBBCCCCDD]' ]; then
    echo "as found"
else
    echo "this has changed" >&2
    exit 1
fi
