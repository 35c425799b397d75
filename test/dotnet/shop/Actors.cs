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

    public static void MapActors(this WebApplication app)
    {
        app.MapGet("/dapr/config", () => new { entities = Types });
        app.MapDelete("/actors/Cart/{id}", (string id) => Active.TryRemove(id, out _));
        app.MapPut("/actors/Cart/{id}/method/remind/add", (string id, JsonElement reminder) =>
            Activate(id).Run("Add", reminder.GetProperty("data").ToString(), CancellationToken.None));
        app.MapPut("/actors/Cart/{id}/method/{method}", Invoke);
    }

    private static Cart Activate(string id) => Active.GetOrAdd(id, _ => new(id));

    private static async Task<IResult> Invoke(string id, string method, HttpContext context)
    {
        try
        {
            var item = await JsonSerializer.DeserializeAsync<string>(context.Request.Body);
            return Results.Json(await Activate(id).Run(method, item!, context.RequestAborted));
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
