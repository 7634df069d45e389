package shop;

import com.rabbitmq.client.Channel;
import com.rabbitmq.client.ConnectionFactory;
import com.zaxxer.hikari.HikariDataSource;
import io.javalin.Javalin;
import io.javalin.http.Context;
import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Takes orders: Javalin, JDBC with HikariCP, the JDK's HTTP client and RabbitMQ. */
public final class Orders {
  private static final Logger LOG = LoggerFactory.getLogger(Orders.class);
  private static final Map<String, Integer> SHIPPING_CENTS = Map.of("DE", 490, "US", 990);

  private final HikariDataSource database = new HikariDataSource();
  private final HttpClient http = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();
  private final Channel channel;

  private Orders() throws Exception {
    database.setJdbcUrl("jdbc:postgresql://" + System.getenv("SHOP_POSTGRES") + "/sales?user=shop");
    database.setMaximumPoolSize(20);
    var broker = new ConnectionFactory();
    broker.setUri("amqp://" + System.getenv("SHOP_RABBITMQ"));
    channel = broker.newConnection().createChannel();
    channel.exchangeDeclare("order-events", "topic");
  }

  public static void main(String[] args) throws Exception {
    var orders = new Orders();
    var address = URI.create("http://" + System.getenv("SHOP_ORDERS"));
    Javalin.create(config -> {
      config.startup.showJavalinBanner = false;
      config.routes
          .get("/actuator/health", context -> context.result("UP"))
          .get("/orders", orders::list)
          .post("/orders", orders::place)
          .exception(Exception.class, (exception, context) -> {
            LOG.error("Could not handle the order request", exception);
            context.status(500);
          })
          .after(context -> Ledger.countRequest(context.statusCode() < 500));
    }).start(address.getHost(), address.getPort());
    orders.pollRefunds();
  }

  private void list(Context context) throws Exception {
    var countries = new ArrayList<String>();
    var sql = "SELECT country FROM orders WHERE customer = ? ORDER BY id LIMIT 5";
    for (String country : query(sql, context.header("X-Customer"))) {
      // Deliberate bug: the column may be null.
      countries.add(country.toLowerCase());
    }
    context.result(String.join(",", countries));
  }

  private void place(Context context) throws Exception {
    String country = context.formParam("country");
    charge(2000 + shippingCents(country), context.formParam("currency"));
    var sql = "INSERT INTO orders (customer, country) VALUES (?, ?) RETURNING id";
    String id = query(sql, context.header("X-Customer"), country).get(0);
    Ledger.countCall("order-events", () -> publish(id));
    LOG.info("Placed order {}", id);
    context.status(201).result(id);
  }

  private static int shippingCents(String country) {
    // Deliberate bug: there are other countries.
    return SHIPPING_CENTS.get(country);
  }

  private void charge(int cents, String currency) throws Exception {
    var request = HttpRequest.newBuilder(URI.create("http://" + System.getenv("SHOP_PAYMENTS") + "/charges"))
        .timeout(Duration.ofSeconds(20))
        .header("Authorization", "Bearer orders")
        .header("Content-Type", "application/x-www-form-urlencoded")
        .POST(HttpRequest.BodyPublishers.ofString("cents=" + cents + "&currency=" + currency))
        .build();
    Ledger.countCall("payments", () -> {
      int status = http.send(request, HttpResponse.BodyHandlers.discarding()).statusCode();
      if (status >= 400) {
        throw new IOException("The charge failed with status code " + status);
      }
      return status;
    });
  }

  private synchronized Void publish(String id) throws IOException {
    channel.basicPublish("order-events", "placed", null, id.getBytes(StandardCharsets.UTF_8));
    return null;
  }

  /** Makes traces of one query without a parent, while the shop has traffic. */
  private void pollRefunds() throws Exception {
    while (true) {
      if (Files.exists(Path.of(System.getenv("SHOP_STATE"), "polling"))) {
        query("SELECT id FROM refunds WHERE pending LIMIT 10");
      }
      Thread.sleep(250);
    }
  }

  /** Returns the first column. */
  private List<String> query(String sql, String... parameters) throws Exception {
    try (var connection = database.getConnection(); var statement = connection.prepareStatement(sql)) {
      for (int i = 0; i < parameters.length; i++) {
        statement.setString(i + 1, parameters[i]);
      }
      var rows = Ledger.countCall("sales", statement::executeQuery);
      var values = new ArrayList<String>();
      while (rows.next()) {
        values.add(rows.getString(1));
      }
      return values;
    }
  }
}
