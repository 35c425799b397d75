using System.Security.Cryptography;
using System.Text;
using System.Text.RegularExpressions;

// Keeps the routes that are not public to the sidecar. It sends APP_API_TOKEN, which "dapr deploy" sets.
static class Access
{
    const string Public = @"^(GET /healthz|POST /orders|GET /orders/[A-Za-z0-9-]+)\z";
    static readonly byte[] Token = Encoding.UTF8.GetBytes(Environment.GetEnvironmentVariable("APP_API_TOKEN") ?? "");

    public static Task RequireSidecar(HttpContext context, RequestDelegate next)
    {
        var request = context.Request;
        var sent = Encoding.UTF8.GetBytes(request.Headers["dapr-api-token"].ToString());
        var isPublic = Regex.IsMatch($"{request.Method} {request.Path}", Public);
        if (Token.Length == 0 || isPublic || CryptographicOperations.FixedTimeEquals(sent, Token))
        {
            return next(context);
        }
        context.Response.StatusCode = StatusCodes.Status401Unauthorized;
        return context.Response.WriteAsync("Only the sidecar may call this route.");
    }
}
