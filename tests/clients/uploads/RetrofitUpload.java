// Uploads a video as the documentation of Retrofit tells: URL TOKEN TITLE FILE. The converter for the JSON of answers
// also writes the text parts, so that they are JSON, too.
import okhttp3.MediaType;
import okhttp3.MultipartBody;
import okhttp3.RequestBody;
import okhttp3.ResponseBody;
import retrofit2.Call;
import retrofit2.Retrofit;
import retrofit2.converter.gson.GsonConverterFactory;
import retrofit2.http.Multipart;
import retrofit2.http.POST;
import retrofit2.http.Part;
import retrofit2.http.Url;

interface Service {
    @Multipart
    @POST
    Call<ResponseBody> publish(
        @Url String url, @Part("token") String token, @Part("title") String title, @Part MultipartBody.Part data);
}

void main(String[] arguments) throws Exception {
    Service service = new Retrofit.Builder()
        .baseUrl("http://localhost/")
        .addConverterFactory(GsonConverterFactory.create())
        .build()
        .create(Service.class);
    RequestBody video = RequestBody.create(new File(arguments[3]), MediaType.parse("video/mp4"));
    var data = MultipartBody.Part.createFormData("data", "clip.mp4", video);
    var answer = service.publish(arguments[0], arguments[1], arguments[2], data).execute();
    IO.println(answer.body().string());
    // Its threads would wait for more requests.
    System.exit(0);
}
