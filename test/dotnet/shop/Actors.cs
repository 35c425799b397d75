using System.Collections.Concurrent;
using System.Runtime.Serialization;
using System.Text.Json;
using System.Xml;

namespace Shop;

/// <summary>The routes through which the sidecar reaches the carts.</summary>
internal static class Actors
{
    private static readonly string[] Types = [nameof(Cart)];
    private static readonly ConcurrentDictionary<string, Cart> Active = new();
    private static readonly ConcurrentDictionary<string, SemaphoreSlim> Locks = new();

    public static void MapActors(this WebApplication app)
    {
        app.MapGet("/dapr/config", () => new { entities = Types });
        app.MapDelete("/actors/Cart/{id}", (string id) => Serialize(id, "deactivation", () => Task.FromResult(Active.TryRemove(id, out _))));
        app.MapPut("/actors/Cart/{id}/method/remind/add", (string id, JsonElement reminder) =>
            Serialize(id, "reminder", () => Activate(id).Run("Add", reminder.GetProperty("data").ToString(), CancellationToken.None)));
        app.MapPut("/actors/Cart/{id}/method/{method}", Invoke);
    }

    private static Cart Activate(string id) => Active.GetOrAdd(id, _ => new(id));

    /// <summary>Runs the requests for a cart one at a time if its ID begins with "locked", as the SDK 1.19.1 does for every actor.</summary>
    private static async Task<T> Serialize<T>(string id, string request, Func<Task<T>> handle)
    {
        if (!id.StartsWith("locked", StringComparison.Ordinal))
        {
            return await handle();
        }
        var actorLock = Locks.GetOrAdd(id, _ => new(1));
        Console.WriteLine($"a {request} needs the lock of {id}");
        await actorLock.WaitAsync();
        try
        {
            return await handle();
        }
        finally
        {
            actorLock.Release();
        }
    }

    private static async Task<IResult> Invoke(string id, string method, HttpContext context)
    {
        try
        {
            var item = await JsonSerializer.DeserializeAsync<string>(context.Request.Body);
            return Results.Json(await Serialize(id, "method", () => Activate(id).Run(method, item!, context.RequestAborted)));
        }
        catch (InvalidOperationException e)
        {
            context.Response.Headers["X-DaprErrorResponseHeader"] = "true";
            return Results.Bytes(ToBinaryXml(new(e.GetType().ToString(), e.Message)));
        }
    }

    private static byte[] ToBinaryXml(Failure failure)
    {
        var bytes = new MemoryStream();
        using (var xml = XmlDictionaryWriter.CreateBinaryWriter(bytes))
        {
            new DataContractSerializer(typeof(Failure)).WriteObject(xml, failure);
        }
        return bytes.ToArray();
    }

    /// <summary>The form in which a typed actor reports an exception.</summary>
    [DataContract(Name = "ActorInvokeExceptionData", Namespace = "urn:actors")]
    private sealed record Failure([property: DataMember] string Type, [property: DataMember] string Message);
}
