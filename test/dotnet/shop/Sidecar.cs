namespace Shop;

/// <summary>Calls the HTTP API. A failed call throws.</summary>
internal static class Sidecar
{
    private static readonly HttpClient Client = Connect("DAPR_HTTP_PORT", "v1.0/");

    /// <summary>Returns a client for the port in an environment variable.</summary>
    public static HttpClient Connect(string portVariable, string path) => new()
    {
        BaseAddress = new($"http://127.0.0.1:{Environment.GetEnvironmentVariable(portVariable)}/{path}"),
        // The worker's stream gets its response headers only with the first work item.
        Timeout = Timeout.InfiniteTimeSpan,
    };

    public static Task<string> Get(string path) => Read(Client.GetAsync(path));

    public static Task<string> Post(string path, object body) => Read(Client.PostAsJsonAsync(path, body));

    private static async Task<string> Read(Task<HttpResponseMessage> call)
    {
        using var response = await call;
        var body = await response.Content.ReadAsStringAsync();
        return response.IsSuccessStatusCode ? body : throw new HttpRequestException(body);
    }
}
