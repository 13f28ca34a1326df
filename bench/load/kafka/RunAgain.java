import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.lang.reflect.Method;
import java.nio.charset.StandardCharsets;

/**
 * Runs a program's main method once per input line, with the line's tab-separated fields as arguments, and prints a given
 * marker after each run. See java.ts.
 */
public final class RunAgain {
  public static void main(String[] given) throws Exception {
    Method program = Class.forName(given[0]).getMethod("main", String[].class);
    BufferedReader lines = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    System.out.println(given[1]);
    for (String line = lines.readLine(); line != null; line = lines.readLine()) {
      program.invoke(null, (Object) line.split("\t"));
      System.out.println(given[1]);
    }
  }
}
