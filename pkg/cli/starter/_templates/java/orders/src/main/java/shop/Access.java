package shop;

import jakarta.servlet.FilterChain;
import jakarta.servlet.ServletException;
import jakarta.servlet.http.HttpFilter;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.security.MessageDigest;
import java.util.Objects;
import org.springframework.stereotype.Component;

/** Keeps the routes that are not public to the sidecar. It sends APP_API_TOKEN, which "dapr deploy" sets. */
@Component
class Access extends HttpFilter {
  private static final String PUBLIC = "GET /healthz|POST /orders|GET /orders/[A-Za-z0-9-]+";
  private static final String TOKEN = System.getenv().getOrDefault("APP_API_TOKEN", "");

  @Override
  protected void doFilter(HttpServletRequest request, HttpServletResponse response, FilterChain next) throws IOException, ServletException {
    var isPublic = (request.getMethod() + " " + request.getRequestURI()).matches(PUBLIC);
    var sent = Objects.requireNonNullElse(request.getHeader("dapr-api-token"), "");
    if (TOKEN.isEmpty() || isPublic || MessageDigest.isEqual(sent.getBytes(), TOKEN.getBytes())) {
      next.doFilter(request, response);
      return;
    }
    response.setStatus(HttpServletResponse.SC_UNAUTHORIZED);
    response.getWriter().print("Only the sidecar may call this route.");
  }
}
