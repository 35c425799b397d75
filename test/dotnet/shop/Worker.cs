using System.Buffers.Binary;
using System.Diagnostics;
using System.Net;
using static Shop.Protobuf;

namespace Shop;

/// <summary>
/// Runs a workflow whose only activity calls the cart with the instance's ID. The workflow then waits for any event.
/// The field numbers are those of TaskHubSidecarService.
/// </summary>
internal sealed class Worker : BackgroundService
{
    private const int TaskScheduled = 6, EventRaised = 17, Completed = 1;
    private static readonly HttpClient Client = Sidecar.Connect("DAPR_GRPC_PORT", "TaskHubSidecarService/");

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        while (true)
        {
            try
            {
                await Receive(stoppingToken);
            }
            catch (Exception e) when (e is IOException or HttpRequestException)
            {
                await Task.Delay(200, stoppingToken);
            }
        }
    }

    private static async Task Receive(CancellationToken token)
    {
        using var response = await Client.SendAsync(Request("GetWorkItems", []), HttpCompletionOption.ResponseHeadersRead, token);
        var stream = await response.Content.ReadAsStreamAsync(token);
        var prefix = new byte[5];
        while (true)
        {
            await stream.ReadExactlyAsync(prefix, token);
            var item = new byte[BinaryPrimitives.ReadInt32BigEndian(prefix.AsSpan(1))];
            await stream.ReadExactlyAsync(item, token);
            var (turn, activity, completionToken) = (item.At(1), item.At(2), item.At(10));
            _ = turn.Length > 0 ? RunTurn(turn, completionToken) : RunActivity(activity, completionToken);
        }
    }

    private static async Task RunTurn(byte[] request, byte[] completionToken)
    {
        bool Has(int kind) => request.All(3).Concat(request.All(4)).Any(e => e.All(kind).Any());
        byte[] actions = [];
        if (!Has(TaskScheduled))
        {
            actions = Field(2, Field(2, Field(1, "Confirm"u8)));
        }
        else if (Has(EventRaised))
        {
            actions = Field(2, [.. Field(1, 1), .. Field(6, Field(1, Completed))]);
        }
        await Client.SendAsync(Request("CompleteOrchestratorTask", [.. Field(1, request.At(1)), .. actions, .. Field(4, completionToken)]));
    }

    private static async Task RunActivity(byte[] request, byte[] completionToken)
    {
        // As with the SDK, the activity runs in the trace context of its work item.
        using var span = new Activity("Confirm") { TraceStateString = request.TextAt(6, 3, 1) };
        span.SetParentId(request.TextAt(6, 1)).Start();
        await Cart.AddFrom("activity", request.TextAt(4, 1));
        await Client.SendAsync(Request("CompleteActivityTask", [.. Field(1, request.At(4, 1)), .. Field(5, completionToken)]));
    }

    private static HttpRequestMessage Request(string method, byte[] message)
    {
        byte[] frame = [.. new byte[5], .. message];
        BinaryPrimitives.WriteInt32BigEndian(frame.AsSpan(1), message.Length);
        return new(HttpMethod.Post, method)
        {
            Version = HttpVersion.Version20,
            VersionPolicy = HttpVersionPolicy.RequestVersionExact,
            Headers = { { "User-Agent", "grpc-dotnet/2.80.0" } },
            Content = new ByteArrayContent(frame) { Headers = { ContentType = new("application/grpc") } },
        };
    }
}
