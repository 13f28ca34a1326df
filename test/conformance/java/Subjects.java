import java.security.cert.CertificateFactory;
import java.security.cert.X509Certificate;

/** Prints the principal name that Kafka derives from each PEM certificate on stdin, one per line. */
public class Subjects {
  public static void main(String[] args) throws Exception {
    for (var certificate : CertificateFactory.getInstance("X.509").generateCertificates(System.in)) {
      String name = ((X509Certificate) certificate).getSubjectX500Principal().getName();
      System.out.write((name + "\n").getBytes("UTF-8"));
    }
  }
}
