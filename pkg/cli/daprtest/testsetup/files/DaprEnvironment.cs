// Written by "dapr test init xunit", and yours to change.
#nullable enable

using System;
using System.Collections;
using System.Collections.Generic;
using System.Diagnostics;
using System.IO;
using System.Linq;
using System.Net.Http;
using System.Net.Http.Json;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;

/// <summary>
/// Runs the apps of the nearest dapr.yaml for one test class, with empty stores and a virtual clock. Take it as an
/// IClassFixture, and call Reset in the constructor. Fields are those of the test API.
/// </summary>
public class DaprEnvironment : IDisposable
{
    /// <summary>More flags for "dapr test up", which starts the environment unless "dapr test" runs the tests.</summary>
    static readonly string[] UpFlags = [];
    static readonly HttpClient Http = new(new SocketsHttpHandler { UseProxy = false }) { Timeout = TimeSpan.FromMinutes(10) };

    readonly Dictionary<string, string> variables = Environment.GetEnvironmentVariables()
        .Cast<DictionaryEntry>().ToDictionary(entry => (string)entry.Key, entry => (string)entry.Value!);
    /// <summary>How long a helper waits for the apps.</summary>
    readonly string timeout = Environment.GetEnvironmentVariable("DAPR_TEST_TIMEOUT") ?? "30s";

    public DaprEnvironment() : this([]) { }

    /// <summary>Takes the names to mock, as in: public class WithBank() : DaprEnvironment("bank");</summary>
    protected DaprEnvironment(params string[] mocks)
    {
        var started = string.IsNullOrEmpty(variables.GetValueOrDefault("DAPR_TEST_URL"))
            ? Up(mocks)
            : Api(HttpMethod.Post, "/environments?reuse=true", new { mock = mocks, pid = Environment.ProcessId });
        foreach (var (name, value) in started.Deserialize<Dictionary<string, string>>()!)
        {
            variables[name] = value;
        }
    }

    /// <summary>Returns a variable, such as DAPR_GRPC_PORT for an SDK. The process's own stay unchanged, because classes run in parallel.</summary>
    public string Env(string name) => variables.GetValueOrDefault(name) ?? throw new KeyNotFoundException($"The environment has no {name}.");

    /// <summary>Advances the clock, such as by "3d", and waits for all that becomes due, other than the work in except.</summary>
    public void Advance(string by, params string[] except) => Api(HttpMethod.Post, "/advance", new { by, except, timeout });

    /// <summary>Waits until the apps are idle.</summary>
    public void Quiet() => Api(HttpMethod.Post, "/quiet", new { timeout });

    /// <summary>Removes all data, faults and answers of mocks.</summary>
    public void Reset(params string[] keepJobs) => Api(HttpMethod.Post, "/reset", new { keepJobs, keepStartupJobs = true, timeout });

    /// <summary>Injects an "error", a "delay" or a "duplicate", with fields such as new { app = "billing", count = 2 }.</summary>
    public void Fault(string kind, object fields) => Api(HttpMethod.Post, "/faults", With("kind", kind, fields));

    /// <summary>Sets an answer of a mock.</summary>
    public void Mock(string mock, object fields) => Api(HttpMethod.Post, "/mocks", With("mock", mock, fields));

    /// <summary>Returns the requests that a mock has received.</summary>
    public JsonArray Received(string mock) => Records($"/received?mock={Uri.EscapeDataString(mock)}");

    /// <summary>Returns the events of a topic, or all.</summary>
    public JsonArray Events(string topic = "") => Records($"/events?topic={Uri.EscapeDataString(topic)}");

    /// <summary>Returns the calls between apps.</summary>
    public JsonArray Calls(string from = "", string to = "") => Records($"/calls?from={Uri.EscapeDataString(from)}&to={Uri.EscapeDataString(to)}");

    /// <summary>Returns the last log lines, failed traces and dead letters. A fixture cannot tell that a test has failed, so print them yourself.</summary>
    public string Report() => (string)Api(HttpMethod.Get, "/report")!["report"]!;

    /// <summary>Calls a method of an app: a POST if there is data, and else a GET.</summary>
    public JsonNode? Invoke(string app, string method, object? data = null) => Request($"/v1.0/invoke/{app}/method/{method}", data);

    /// <summary>Calls the sidecar of an app, or the test's own: a POST if there is data, and else a GET.</summary>
    public JsonNode? Request(string path, object? data = null, string app = "")
    {
        var url = app == "" ? $"http://127.0.0.1:{Env("DAPR_HTTP_PORT")}" : Env("DAPR_TEST_HTTP_" + Regex.Replace(app.ToUpperInvariant(), "[^A-Z0-9]", "_"));
        return Send(data is null ? HttpMethod.Get : HttpMethod.Post, url + path, data, "dapr-api-token", variables.GetValueOrDefault("DAPR_API_TOKEN"));
    }

    /// <summary>Calls any route of the test API.</summary>
    public JsonNode? Api(HttpMethod verb, string path, object? fields = null) =>
        Send(verb, Env("DAPR_TEST_URL") + path, fields, "Authorization", $"Bearer {Env("DAPR_TEST_TOKEN")}");

    /// <summary>Ends the environment. It throws if an app has crashed.</summary>
    public void Dispose()
    {
        Api(HttpMethod.Delete, "/environment");
        GC.SuppressFinalize(this);
    }

    JsonArray Records(string path)
    {
        var records = Api(HttpMethod.Get, path)!;
        return (int)records["dropped"]! == 0
            ? records["items"]!.AsArray()
            : throw new InvalidOperationException($"{path} has dropped records: read the others with Api.");
    }

    static JsonNode With(string name, string value, object others)
    {
        var fields = JsonSerializer.SerializeToNode(others, new JsonSerializerOptions(JsonSerializerDefaults.Web))!;
        fields[name] = value;
        return fields;
    }

    /// <summary>Returns the response: decoded if it is JSON, and else as text.</summary>
    static JsonNode? Send(HttpMethod verb, string url, object? data, string header, string? token)
    {
        using var request = new HttpRequestMessage(verb, url) { Content = data is null ? null : JsonContent.Create(data) };
        if (!string.IsNullOrEmpty(token))
        {
            request.Headers.Add(header, token);
        }
        using var response = Http.Send(request);
        using var body = new StreamReader(response.Content.ReadAsStream());
        var text = body.ReadToEnd();
        var isJson = text != "" && response.Content.Headers.ContentType?.MediaType?.Contains("json") == true;
        var value = isJson ? JsonNode.Parse(text) : text;
        if (!response.IsSuccessStatusCode)
        {
            var reason = header == "Authorization" && value is JsonObject failure ? (string?)failure["error"] : text;
            throw new HttpRequestException($"{verb} {url}: {(int)response.StatusCode} {reason}", null, response.StatusCode);
        }
        return value;
    }

    static JsonNode? Up(string[] mocks)
    {
        var project = new DirectoryInfo(AppContext.BaseDirectory);
        while (project is not null && !File.Exists($"{project.FullName}/dapr.yaml") && !File.Exists($"{project.FullName}/dapr.yml"))
        {
            project = project.Parent;
        }
        string[] runFile = project is null ? [] : ["-f", "."];
        using var up = Process.Start(new ProcessStartInfo("dapr", ["test", "up", "--mock=" + string.Join(',', mocks), .. runFile, .. UpFlags])
        {
            WorkingDirectory = project?.FullName,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
            StandardOutputEncoding = Encoding.UTF8,
            StandardErrorEncoding = Encoding.UTF8,
        })!;
        var errors = up.StandardError.ReadToEndAsync();
        var output = up.StandardOutput.ReadToEnd();
        up.WaitForExit();
        return up.ExitCode == 0 ? JsonNode.Parse(output) : throw new InvalidOperationException($"dapr test up: {errors.Result}");
    }
}
