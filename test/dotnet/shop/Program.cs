// An ASP.NET Core app that uses the sidecar without an SDK. It reads no APP_PORT and copies no header, so the tests
// see what the framework does by itself.
using System.Text.Json;
using Shop;

var builder = WebApplication.CreateBuilder(args);
builder.Logging.AddFilter("Microsoft.AspNetCore", LogLevel.Warning);
builder.Services.AddHostedService<Worker>();
var app = builder.Build();

app.MapGet("/greeting", () => "hello");

app.MapPost("/orders/{id}", async (string id, JsonElement order) =>
{
    await Sidecar.Post("state/statestore", new[] { new { key = id, value = order } });
    await Sidecar.Post("publish/pubsub/placed", id);
});
app.MapGet("/stores/{store}/{key}", (string store, string key) => Sidecar.Get($"state/{store}/{key}"));

app.MapGet("/dapr/subscribe", () => new[] { new { pubsubname = "pubsub", topic = "placed", route = "/placed" } });
app.MapPost("/placed", (JsonElement cloudEvent) => Cart.AddFrom("subscriber", cloudEvent.GetProperty("data").ToString()));

app.MapPost("/gates/{name}", Gates.Open);
app.MapActors();
app.Run();
