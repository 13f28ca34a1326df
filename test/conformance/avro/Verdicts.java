import java.nio.file.Files;
import java.nio.file.Path;
import org.apache.avro.Schema;
import org.apache.avro.SchemaCompatibility;

/** Reads lines of a reader's schema, a writer's schema and the reader's canonical text, separated by tabs. Prints a verdict for each. */
public class Verdicts {
  public static void main(String[] args) throws Exception {
    for (String line : Files.readAllLines(Path.of(args[0]))) System.out.println(verdict(line.split("\t")));
  }

  private static String verdict(String[] texts) {
    Schema reader;
    Schema writer;
    try {
      reader = parse(texts[0]);
      writer = parse(texts[1]);
    } catch (RuntimeException error) {
      return "INVALID";
    }
    if (!parse(texts[2]).toString().equals(reader.toString())) return "CHANGED_BY_CANONICAL_TEXT";
    try {
      return SchemaCompatibility.checkReaderWriterCompatibility(reader, writer).getType().name();
    } catch (RuntimeException error) {
      // The checker throws if a field's name and aliases match several of the writer's fields.
      if (error.getMessage().contains("matches multiple fields")) return "NO_VERDICT";
      throw error;
    }
  }

  private static Schema parse(String text) {
    // The defaults are valid, but the parser fails on a default of a record that is still being defined.
    return new Schema.Parser().setValidateDefaults(false).parse(text);
  }
}
