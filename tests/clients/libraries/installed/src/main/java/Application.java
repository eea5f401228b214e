import java.nio.file.Paths;
import tallymesh.*;

/** An application of tests/end_to_end/client_packages. */
public final class Application {
  public static void main(String[] arguments) throws Exception {
    Client.Builder builder = Client.builder().gateway(System.getenv("URL"), System.getenv("TOKEN"));
    try (Client client = builder.keyFile(Paths.get(System.getenv("KEY_FILE"))).build()) {
      for (String price : new String[] {"1.5", "2.5"}) client.submit(Operation.store("shop.samples", Row.of("id", 2, "price", price)));
      for (Change change : client.history("shop.samples", 2)) System.out.println(change.author() + " " + change.after().get().getDecimal("price"));
    }
  }
}
