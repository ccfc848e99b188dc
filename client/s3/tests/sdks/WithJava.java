import java.net.URI;
import java.util.Arrays;
import software.amazon.awssdk.core.sync.RequestBody;
import software.amazon.awssdk.services.s3.S3Client;

/** Tests the AWS SDK for Java. check_sdk in ../other_clients.py runs it with the arguments ENDPOINT BUCKET. */
class WithJava {
    public static void main(String[] arguments) {
        String bucket = arguments[1];
        try (S3Client s3 = S3Client.builder().endpointOverride(URI.create(arguments[0])).build()) {
            for (var object : s3.listObjectsV2(r -> r.bucket(bucket)).contents()) {
                byte[] data = s3.getObjectAsBytes(r -> r.bucket(bucket).key(object.key())).asByteArray();
                String target = object.key().replaceFirst("in/", "out/");
                s3.putObject(r -> r.bucket(bucket).key(target), RequestBody.fromBytes(data));
                if (!Arrays.equals(s3.getObjectAsBytes(r -> r.bucket(bucket).key(target)).asByteArray(), data)) {
                    throw new AssertionError(target + " differs");
                }
            }
        }
    }
}
