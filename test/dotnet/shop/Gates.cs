using System.Collections.Concurrent;

namespace Shop;

/// <summary>Lets a test decide when a method goes on.</summary>
internal static class Gates
{
    private static readonly ConcurrentDictionary<string, TaskCompletionSource> All = new();

    public static Task Wait(string name)
    {
        Console.WriteLine($"waiting at {name}");
        return Find(name).Task;
    }

    public static void Open(string name) => Find(name).TrySetResult();

    private static TaskCompletionSource Find(string name) => All.GetOrAdd(name, _ => new(TaskCreationOptions.RunContinuationsAsynchronously));
}
