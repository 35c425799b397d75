public class CheckoutTests : IClassFixture<DaprEnvironment>
{
    readonly DaprEnvironment dapr;

    public CheckoutTests(DaprEnvironment dapr)
    {
        this.dapr = dapr;
        dapr.Reset();
    }

    [Fact]
    public void AnApprovedOrderGetsAnInvoice()
    {
        var id = Order("piano", 5000);
        dapr.Invoke("orders", $"orders/{id}/approve", new { });
        dapr.Quiet();

        Assert.Equal("paid", Result(id));
        Assert.Equal(5000, (decimal?)dapr.Invoke("billing", $"invoices/{id}")?["total"]);
    }

    [Fact]
    public void ALargeOrderExpiresAfterThreeDays()
    {
        var id = Order("piano", 5000);
        dapr.Advance("71h");
        Assert.Null(Result(id));

        dapr.Advance("1h");
        Assert.Equal("expired", Result(id));
        Assert.Empty(dapr.Calls(to: "billing"));
    }

    [Fact]
    public void AnOrderOutlastsAnOutageOfBilling()
    {
        dapr.Fault("error", new { app = "billing", count = 5 });
        var id = Order("hat", 20);
        dapr.Advance("1h");

        Assert.Equal("paid", Result(id));
        Assert.Equal(6, dapr.Calls(to: "billing").Count);
    }

    string? Order(string item, decimal total) => (string?)dapr.Invoke("orders", "orders", new { id = $"{item}-1", item, total })?["id"];

    string? Result(string? id) => (string?)dapr.Invoke("orders", $"orders/{id}")?["result"];
}
