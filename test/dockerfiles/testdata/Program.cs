// An app without NuGet packages.
var app = WebApplication.Create(args);
app.MapGet("/hello", () => "hello");
app.Run();
