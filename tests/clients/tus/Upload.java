// Uploads a file with tus-java-client, and prints the upload's URL. Arguments: endpoint, token, file, chunk size.
import io.tus.java.client.*;

void main(String[] arguments) throws Exception {
    TusClient client = new TusClient();
    client.setUploadCreationURL(URI.create(arguments[0]).toURL());
    client.setHeaders(Map.of("Authorization", "Bearer " + arguments[1]));
    client.enableResuming(new TusURLMemoryStore());
    TusExecutor executor = new TusExecutor() {
        @Override
        protected void makeAttempt() throws ProtocolException, IOException {
            TusUploader uploader = client.resumeOrCreateUpload(new TusUpload(new File(arguments[2])));
            uploader.setRequestPayloadSize(Integer.parseInt(arguments[3]));
            while (uploader.uploadChunk() > -1) {}
            uploader.finish();
            IO.println(uploader.getUploadURL());
        }
    };
    executor.setDelays(new int[] {500, 1000, 3000, 5000, 10000, 20000});
    executor.makeAttempts();
}
