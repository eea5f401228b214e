import java.nio.file.*;
import java.time.Duration;
import java.util.concurrent.locks.LockSupport;
import tallymesh.*;

/** A client of tests/end_to_end/client_kills, which describes it. */
public final class Worker {
  private static volatile long written;
  private static volatile boolean done;

  private static void listEntries(Client client) {
    while (!done) {
      long atLeast = written, listed = 0;
      for (Row row : client.rows("shop.entries").where("client", "java").pageRows(2)) {
        if (row.getLong("number") != ++listed) throw new AssertionError(row);
        LockSupport.parkNanos(2_000_000); // limits the load
      }
      if (listed < atLeast) throw new AssertionError(listed);
      System.out.println("listed " + listed);
    }
  }

  private static void follow(Client client) {
    try (EventStream events = client.events("shop.counts").after("0-0").open()) {
      for (Event event : events) {
        if (!event.key().get(0).equals("java")) continue;
        System.out.println("event " + event.after().getLong("count"));
        if (event.after().getBoolean("done")) return;
      }
    }
  }

  public static void main(String[] arguments) throws Exception {
    Thread.setDefaultUncaughtExceptionHandler((thread, failure) -> {
      failure.printStackTrace();
      System.exit(1);
    });
    Client.Builder builder = Client.builder().keyFile(Paths.get(arguments[0])).retryFor(Duration.ofSeconds(120));
    for (int i = 2; i < arguments.length; i++) builder.gateway(arguments[i].split("=", 2)[0], arguments[i].split("=", 2)[1]);
    Client client = builder.build();
    new Thread(() -> listEntries(client)).start();
    new Thread(() -> follow(client)).start();
    while (!done) {
      boolean isLast = Files.exists(Paths.get(arguments[1]));
      client.submit(Operation.call("shop", "count", Row.of("client", "java", "done", isLast)));
      written++;
      done = isLast;
      if (client.get("shop.counts", "java").get().getLong("count") != written) throw new AssertionError(written);
      System.out.println("wrote " + written);
    }
  }
}
