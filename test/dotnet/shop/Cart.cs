using System.Diagnostics;
using System.Text.Json;

namespace Shop;

/// <summary>
/// An actor with a list of items. As with the SDK, the instance caches the state and holds the unsaved changes. They are
/// saved when a method returns, and discarded when one throws.
/// </summary>
internal sealed class Cart(string id)
{
    private List<string>? items;
    private bool changed;

    /// <summary>Calls a cart, and logs the tracestate with which the caller runs.</summary>
    public static async Task AddFrom(string caller, string id)
    {
        Console.WriteLine($"the {caller} of {id} has the tracestate [{Activity.Current?.TraceStateString}]");
        await Sidecar.Post($"actors/Cart/{id}/method/Add", caller);
    }

    /// <summary>Runs one turn, and returns the items.</summary>
    public async Task<List<string>> Run(string method, string item, CancellationToken token)
    {
        try
        {
            await Load();
            await Dispatch(method, item, token);
            if (changed)
            {
                await Sidecar.Post($"actors/Cart/{id}/state", new[] { new { operation = "upsert", request = new { key = "items", value = items } } });
                changed = false;
            }
            Console.WriteLine($"{id}-{item} has ended");
            return await Load();
        }
        catch (Exception e)
        {
            items = null;
            changed = false;
            Console.WriteLine($"{id}-{item} has failed: {e.Message}");
            throw;
        }
    }

    private async Task Dispatch(string method, string item, CancellationToken token)
    {
        switch (method)
        {
            case "List":
                break;
            case "Add":
                await Add(item);
                break;
            case "AddSlowly": // does not stop when it is cancelled
                token.Register(() => Console.WriteLine($"{id}-{item} is cancelled"));
                await Add(item);
                await Gates.Wait($"{id}-{item}");
                break;
            case "AddUnlessCancelled":
                await Add(item);
                await Gates.Wait($"{id}-{item}").WaitAsync(token);
                break;
            case "AddLater":
                await Sidecar.Post($"actors/Cart/{id}/reminders/add", new { dueTime = "10ms", data = item });
                break;
            case "Checkout": // causes three calls of this actor, and waits for none of them
                await Sidecar.Post("publish/pubsub/placed", id);
                await Sidecar.Post($"workflows/dapr/Order/start?instanceID={id}", id);
                _ = Task.Run(() => AddFrom("task", id), CancellationToken.None);
                await Gates.Wait($"{id}-{item}");
                break;
            default:
                throw new InvalidOperationException(item);
        }
    }

    private async Task Add(string item)
    {
        (await Load()).Add(item);
        changed = true;
    }

    private async Task<List<string>> Load()
    {
        if (items is null)
        {
            var json = await Sidecar.Get($"actors/Cart/{id}/state/items");
            items = json == "" ? [] : JsonSerializer.Deserialize<List<string>>(json)!;
        }
        return items;
    }
}
