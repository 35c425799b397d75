// Written by "dapr test init junit", and yours to change.

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.File;
import java.io.IOException;
import java.net.URI;
import java.net.URLEncoder;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Queue;
import java.util.Set;
import java.util.regex.MatchResult;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import org.junit.jupiter.api.extension.AfterAllCallback;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.TestInstanceFactoryContext;
import org.junit.jupiter.api.extension.TestInstancePreConstructCallback;
import org.junit.platform.commons.support.AnnotationSupport;

/**
 * Gives a test class its own environment, and resets it before each test. Fields are those of the test API.
 * A failed test ends the environment to show its report, so the next gets a new one.
 *
 * <p>Spring's test classes share one environment instead, which lasts as long as the JVM, because their beans and the
 * SDK's workflow and actor runtimes keep their first connection.
 *
 * <pre>{@code @RegisterExtension static final DaprEnvironment dapr = new DaprEnvironment();}</pre>
 */
public final class DaprEnvironment
    implements BeforeAllCallback, TestInstancePreConstructCallback, BeforeEachCallback, AfterEachCallback, AfterAllCallback {
  /** More flags for "dapr test up", which starts the environment unless "dapr test" runs the tests. */
  private static final List<String> UP_FLAGS = List.of();
  /** The jobs that the reset before a test keeps, beside those from the apps' start. */
  private static final String[] KEEP_JOBS = {};
  /** How long a helper waits for the apps. */
  private static final String TIMEOUT = System.getenv().getOrDefault("DAPR_TEST_TIMEOUT", "30s");
  private static final HttpClient CLIENT = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();
  private static final String SPRING_EXTENSION = "org.springframework.test.context.junit.jupiter.SpringExtension";

  /** The owner of the environment of Spring's test classes, or null before the first of them. */
  private static DaprEnvironment shared;

  private final List<String> mocks;
  private final long createdAt = System.currentTimeMillis();
  private Map<?, ?> env;
  private boolean usesSpring;
  private volatile boolean hasFailed;

  /** Takes the names to mock. */
  public DaprEnvironment(String... mocks) {
    this.mocks = List.of(mocks);
  }

  /** Returns a variable of the environment. */
  public String env(String name) {
    if (env == null || !env.containsKey(name)) throw new IllegalStateException("no environment with " + name + " runs");
    return (String) env.get(name);
  }

  /** Advances the clock, such as by "3d", and waits for all that becomes due, other than the work in except. */
  public void advance(String by, String... except) {
    api("POST", "/advance", Map.of("by", by, "except", List.of(except), "timeout", TIMEOUT));
  }

  /** Waits until the apps are idle. */
  public void quiet() {
    api("POST", "/quiet", Map.of("timeout", TIMEOUT));
  }

  /** Removes all data, faults and answers of mocks. */
  public void reset(String... keepJobs) {
    api("POST", "/reset", Map.of("keepJobs", List.of(keepJobs), "keepStartupJobs", true, "timeout", TIMEOUT));
  }

  /** Injects an "error", a "delay" or a "duplicate". */
  public void fault(String kind, Map<String, ?> fields) {
    api("POST", "/faults", with("kind", kind, fields));
  }

  /** Sets an answer of a mock. */
  public void mock(String mock, Map<String, ?> fields) {
    api("POST", "/mocks", with("mock", mock, fields));
  }

  /** Returns the requests that a mock has received. */
  public List<Map<?, ?>> received(String mock) {
    return records("/received?mock=" + URLEncoder.encode(mock, UTF_8));
  }

  /** Returns the events of a topic, or all for "". */
  public List<Map<?, ?>> events(String topic) {
    return records("/events?topic=" + URLEncoder.encode(topic, UTF_8));
  }

  /** Returns the calls between two apps. "" stands for any app. */
  public List<Map<?, ?>> calls(String from, String to) {
    return records("/calls?from=" + URLEncoder.encode(from, UTF_8) + "&to=" + URLEncoder.encode(to, UTF_8));
  }

  /** Calls a method of an app: a POST if there is data, and else a GET. */
  public Object invoke(String app, String method, Object data) {
    return request("", "/v1.0/invoke/" + app + "/method/" + method, data);
  }

  /** Calls the sidecar of an app, or the test's own for "". It returns JSON as maps, lists and doubles, or else a string. */
  public Object request(String app, String path, Object data) {
    var suffix = app.toUpperCase(Locale.ROOT).replaceAll("[^A-Z0-9]", "_");
    var url = app.isEmpty() ? "http://127.0.0.1:" + env("DAPR_HTTP_PORT") : env("DAPR_TEST_HTTP_" + suffix);
    var token = env.containsKey("DAPR_API_TOKEN") ? env("DAPR_API_TOKEN") : System.getenv("DAPR_API_TOKEN");
    return send(data == null ? "GET" : "POST", url + path, token == null ? Map.of() : Map.of("dapr-api-token", token), data);
  }

  /** Calls any route of the test API. */
  public Map<?, ?> api(String verb, String path, Map<String, ?> fields) {
    return (Map<?, ?>) send(verb, env("DAPR_TEST_URL") + path, bearer(env("DAPR_TEST_TOKEN")), fields);
  }

  @Override
  public void beforeAll(ExtensionContext tests) throws IOException, InterruptedException {
    connect(tests);
  }

  @Override
  public void preConstructTestInstance(TestInstanceFactoryContext factory, ExtensionContext tests) throws IOException, InterruptedException {
    connect(tests); // With Lifecycle.PER_CLASS, Spring creates its beans ahead of beforeAll.
  }

  @Override
  public void beforeEach(ExtensionContext test) throws IOException, InterruptedException, ReflectiveOperationException {
    connect(test);
    if (usesSpring) {
      checkBeans(test);
      awaitSidecar();
    }
    reset(KEEP_JOBS);
  }

  @Override
  public void afterEach(ExtensionContext test) {
    if (test.getExecutionException().isEmpty() || env == null) return;
    if (usesSpring) {
      shared.hasFailed = true;
      System.err.println(api("GET", "/report", null).get("report"));
    } else {
      stop(false);
    }
  }

  @Override
  public void afterAll(ExtensionContext tests) {
    if (usesSpring && env != null) {
      api("GET", "/report", null); // It fails if an app has crashed.
      env = null; // A base class may pass this object on to a class without Spring.
    } else {
      stop(true);
    }
  }

  /** Starts the environment unless it runs, and directs all clients that are created from now on to it. */
  private void connect(ExtensionContext tests) throws IOException, InterruptedException {
    if (env == null) {
      usesSpring = usesSpring(tests);
      env = usesSpring ? share(mocks) : (Map<?, ?>) start(tests.getRequiredTestClass().getName());
    }
    // System properties override both the variables and Spring's application.properties.
    for (var protocol : List.of("http", "grpc")) {
      var port = env("DAPR_" + protocol.toUpperCase(Locale.ROOT) + "_PORT");
      for (var prefix : List.of("dapr." + protocol + ".", "dapr.client." + protocol + "-")) {
        System.setProperty(prefix + "port", port);
        System.setProperty(prefix + "endpoint", "http://127.0.0.1:" + port);
      }
    }
    if (env.get("SERVER_PORT") instanceof String port && !port.isEmpty()) System.setProperty("server.port", port);
  }

  private static boolean usesSpring(ExtensionContext tests) {
    var isAnnotated = AnnotationSupport.findRepeatableAnnotations(tests.getTestClass(), ExtendWith.class).stream()
        .flatMap(annotation -> List.of(annotation.value()).stream())
        .anyMatch(extension -> extension.getName().equals(SPRING_EXTENSION));
    return isAnnotated || tests.getParent().filter(DaprEnvironment::usesSpring).isPresent(); // for a @Nested class
  }

  private static synchronized Map<?, ?> share(List<String> mocks) throws IOException, InterruptedException {
    if (shared == null) {
      var owner = new DaprEnvironment(mocks.toArray(String[]::new));
      owner.env = (Map<?, ?>) owner.start("Spring");
      Runtime.getRuntime().addShutdownHook(new Thread(() -> owner.stop(!owner.hasFailed)));
      shared = owner;
    }
    if (!Set.copyOf(mocks).equals(Set.copyOf(shared.mocks))) {
      throw new IllegalStateException("Spring's test classes share one environment, which mocks " + shared.mocks + " and not " + mocks
          + ": name the same mocks in all of them, for example in a base class");
    }
    return shared.env;
  }

  /** Refuses beans that are older than the environment. It uses reflection, so that this file compiles without Spring. */
  private static void checkBeans(ExtensionContext test) throws ReflectiveOperationException {
    var getContext = Class.forName(SPRING_EXTENSION).getMethod("getApplicationContext", ExtensionContext.class);
    var startedAt = (long) getContext.getReturnType().getMethod("getStartupDate").invoke(getContext.invoke(null, test));
    if (startedAt < shared.createdAt) {
      throw new IllegalStateException("Spring has created its beans before the environment, so they use a sidecar outside it: "
          + "give every Spring test class a static DaprEnvironment, for example in a base class");
    }
  }

  /** With --app-port, the sidecar reads the subscriptions and the actor types only after Spring has opened that port. */
  private void awaitSidecar() throws InterruptedException {
    if (!(env.get("APP_PORT") instanceof String port) || port.isEmpty()) return;
    var deadline = Instant.now().plusSeconds(60);
    while (true) {
      try {
        request("", "/v1.0/healthz", null);
        return;
      } catch (IllegalStateException notReady) {
        if (Instant.now().isAfter(deadline)) {
          throw new IllegalStateException("the sidecar is not ready after 60s: with --app-port, use webEnvironment = DEFINED_PORT", notReady);
        }
        Thread.sleep(20);
      }
    }
  }

  private Object start(String name) throws IOException, InterruptedException {
    var api = System.getenv().getOrDefault("DAPR_TEST_URL", "");
    if (!api.isEmpty()) {
      var pid = ProcessHandle.current().pid();
      var fields = Map.of("name", name, "mock", mocks, "pid", pid);
      return send("POST", api + "/environments?reuse=true&printsReport=true", bearer(System.getenv("DAPR_TEST_TOKEN")), fields);
    }
    var dir = new File("").getAbsoluteFile();
    while (dir != null && !new File(dir, "dapr.yaml").exists() && !new File(dir, "dapr.yml").exists()) dir = dir.getParentFile();
    var command = new ArrayList<>(List.of("dapr", "test", "up", "--mock=" + String.join(",", mocks)));
    if (dir != null) command.addAll(List.of("-f", "."));
    command.addAll(UP_FLAGS);
    var up = new ProcessBuilder(command).directory(dir).redirectErrorStream(true).start();
    var output = "\n" + new String(up.getInputStream().readAllBytes(), UTF_8);
    if (up.waitFor() != 0) throw new IllegalStateException("dapr test up:" + output);
    var variables = output.lastIndexOf("\n{"); // They follow the status lines.
    System.err.println(output.substring(0, variables).strip());
    return parse(output.substring(variables));
  }

  private void stop(boolean passed) {
    try {
      var report = env == null ? "" : api("DELETE", "/environment", Map.of("passed", passed)).get("report");
      if (!report.equals("")) System.err.println(report);
    } finally {
      env = null;
    }
  }

  private List<Map<?, ?>> records(String path) {
    var answer = api("GET", path, null);
    if (!answer.get("dropped").equals(0.0)) throw new IllegalStateException(path + " has dropped records: read the others with api()");
    return ((List<?>) answer.get("items")).stream().<Map<?, ?>>map(item -> (Map<?, ?>) item).toList();
  }

  private static Map<String, ?> with(String name, String value, Map<String, ?> others) {
    var fields = new HashMap<String, Object>(others);
    fields.put(name, value);
    return fields;
  }

  private static Map<String, String> bearer(String token) {
    return Map.of("Authorization", "Bearer " + token);
  }

  private static Object send(String verb, String url, Map<String, String> headers, Object data) {
    var request = HttpRequest.newBuilder(URI.create(url)).timeout(Duration.ofMinutes(10)).header("Content-Type", "application/json");
    request.method(verb, HttpRequest.BodyPublishers.ofString(data == null ? "" : json(data)));
    headers.forEach(request::header);
    var answer = CLIENT.sendAsync(request.build(), HttpResponse.BodyHandlers.ofString()).join();
    var isJson = !answer.body().isEmpty() && answer.headers().firstValue("Content-Type").orElse("").contains("json");
    var value = isJson ? parse(answer.body()) : answer.body();
    if (answer.statusCode() < 300) return value;
    var text = headers.containsKey("Authorization") && value instanceof Map<?, ?> failure ? failure.get("error") : answer.body();
    throw new IllegalStateException(verb + " " + url + ": " + answer.statusCode() + " " + text);
  }

  // The JDK has no JSON.

  private static final Pattern TOKEN = Pattern.compile("\"(?:[^\"\\\\]++|\\\\.)*+\"|[\\[\\]{}]|[\\w.+-]+");
  private static final Pattern ESCAPE = Pattern.compile("\\\\(?:u(....)|(.))");
  private static final Pattern SPECIAL = Pattern.compile("[\"\\\\\\x00-\\x1f]");

  private static String json(Object value) {
    if (value == null || value instanceof Number || value instanceof Boolean) return String.valueOf(value);
    if (value instanceof String text) return '"' + SPECIAL.matcher(text).replaceAll(m -> "\\\\u%04x".formatted((int) m.group().charAt(0))) + '"';
    if (value instanceof Collection<?> list) return list.stream().map(DaprEnvironment::json).collect(Collectors.joining(",", "[", "]"));
    if (!(value instanceof Map<?, ?> map)) throw new IllegalArgumentException("use maps, lists, strings and numbers, not " + value.getClass());
    return map.entrySet().stream().map(e -> json(e.getKey()) + ":" + json(e.getValue())).collect(Collectors.joining(",", "{", "}"));
  }

  private static Object parse(String text) {
    return parse(new ArrayDeque<>(TOKEN.matcher(text).results().map(MatchResult::group).toList()));
  }

  private static Object parse(Queue<String> tokens) {
    var token = tokens.remove();
    if (token.equals("{")) {
      var map = new HashMap<Object, Object>();
      while (!tokens.element().equals("}")) map.put(parse(tokens), parse(tokens));
      tokens.remove();
      return map;
    }
    if (token.equals("[")) {
      var list = new ArrayList<Object>();
      while (!tokens.element().equals("]")) list.add(parse(tokens));
      tokens.remove();
      return list;
    }
    if (token.startsWith("\"")) return ESCAPE.matcher(token.substring(1, token.length() - 1)).replaceAll(DaprEnvironment::unescape);
    if (token.equals("true") || token.equals("false")) return Boolean.valueOf(token);
    return token.equals("null") ? null : Double.valueOf(token);
  }

  private static String unescape(MatchResult m) {
    var c = m.group(1) != null ? (char) Integer.parseInt(m.group(1), 16) : "\"\\/\b\f\n\r\t".charAt("\"\\/bfnrt".indexOf(m.group(2)));
    return Matcher.quoteReplacement(String.valueOf(c));
  }
}
