// A stand-in for the few parts of xUnit that the tests use.

using System;
using System.Collections.Generic;
using System.Linq;

var passed = 0;
foreach (var tests in new[] { typeof(CheckoutTests), typeof(HelperTests) })
{
    // xUnit refuses a fixture with more than one public constructor.
    var constructor = tests.GetInterfaces().Single().GenericTypeArguments[0].GetConstructors().Single();
    using var fixture = (IDisposable)constructor.Invoke([]);
    foreach (var test in tests.GetMethods().Where(method => method.IsDefined(typeof(FactAttribute), false)))
    {
        test.Invoke(Activator.CreateInstance(tests, fixture), []);
        passed++;
    }
}
Console.WriteLine($"{passed} tests passed");

public interface IClassFixture<T>;

[AttributeUsage(AttributeTargets.Method)]
sealed class FactAttribute : Attribute;

static class Assert
{
    public static void Equal<T>(T expected, T actual) => True(Equals(expected, actual), $"expected {expected}, but got {actual}");

    public static void Null(object? actual) => Equal(null, actual);

    public static void Empty<T>(IEnumerable<T> items) => Equal(0, items.Count());

    public static void Contains(string part, string text) => True(text.Contains(part), $"expected {part} in {text}");

    public static T Throws<T>(Action action) where T : Exception
    {
        try
        {
            action();
        }
        catch (T expected)
        {
            return expected;
        }
        throw new InvalidOperationException($"expected a {typeof(T)}");
    }

    static void True(bool condition, string message)
    {
        if (!condition)
        {
            throw new InvalidOperationException(message);
        }
    }
}
