package shop;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.concurrent.Callable;

/** Counts requests and calls without the help of tracing. */
final class Ledger {
  private static final Path FILE = Path.of(System.getenv("SHOP_STATE"), "ledger");

  private Ledger() {}

  static void countRequest(boolean ok) throws IOException {
    append("orders", ok);
  }

  static <T> T countCall(String callee, Callable<T> call) throws Exception {
    boolean ok = false;
    try {
      T result = call.call();
      ok = true;
      return result;
    } finally {
      append("orders -> " + callee, ok);
    }
  }

  private static void append(String key, boolean ok) throws IOException {
    Files.writeString(FILE, key + (ok ? "\tok\n" : "\tfailed\n"), StandardOpenOption.APPEND);
  }
}
