// Uploads a video as the documentation of OkHttp tells: URL TOKEN TITLE FILE.
import okhttp3.MediaType;
import okhttp3.MultipartBody;
import okhttp3.OkHttpClient;
import okhttp3.Request;
import okhttp3.RequestBody;

void main(String[] arguments) throws Exception {
    RequestBody video = RequestBody.create(new File(arguments[3]), MediaType.parse("video/mp4"));
    RequestBody form = new MultipartBody.Builder()
        .setType(MultipartBody.FORM)
        .addFormDataPart("token", arguments[1])
        .addFormDataPart("title", arguments[2])
        .addFormDataPart("data", "clip.mp4", video)
        .build();
    Request request = new Request.Builder().url(arguments[0]).post(form).build();
    try (var answer = new OkHttpClient().newCall(request).execute()) {
        IO.println(answer.body().string());
    }
    // Its threads would wait for more requests.
    System.exit(0);
}
