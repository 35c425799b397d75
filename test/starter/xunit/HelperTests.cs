using System;
using System.Collections.Generic;
using System.Net.Http;
using System.Threading;

public class WithMockedBilling() : DaprEnvironment("billing");

/// <summary>Tests the helpers that the project's own tests do not use.</summary>
public class HelperTests(WithMockedBilling dapr) : IClassFixture<WithMockedBilling>
{
    [Fact]
    public void MocksAndRecords()
    {
        dapr.Reset();
        dapr.Mock("billing", new { status = 503, count = 2 });
        dapr.Mock("billing", new { Status = 200 });
        dapr.Invoke("orders", "orders", new { id = "o1", item = "hat", total = 20 });
        dapr.Advance("1h");

        Assert.Equal(3, dapr.Received("billing").Count);
        Assert.Equal(3, dapr.Calls(from: "orders").Count);
        Assert.Empty(dapr.Calls(from: "billing"));
        Assert.Equal(1, dapr.Events("sales").Count);
        Assert.Empty(dapr.Events("refunds"));
    }

    [Fact]
    public void TheReportHasTheLogsOfTheApps()
    {
        dapr.Reset();
        dapr.Invoke("orders", "orders", new { id = "o1", item = "piano", total = 5000 });
        dapr.Quiet();
        SpinWait.SpinUntil(() => dapr.Report().Contains("needs an approval"), TimeSpan.FromMinutes(1));
        Assert.Contains("Last lines of orders", dapr.Report());
    }

    [Fact]
    public void AResetKeepsOnlyTheNamedJobs()
    {
        dapr.Request("/v1.0-alpha1/jobs/nightly", new { dueTime = "24h" }, app: "orders");
        dapr.Reset("nightly");
        Assert.Equal("nightly", (string?)dapr.Request("/v1.0-alpha1/jobs/nightly", app: "orders")?["name"]);

        dapr.Reset();
        Assert.Throws<HttpRequestException>(() => dapr.Request("/v1.0-alpha1/jobs/nightly", app: "orders"));
    }

    [Fact]
    public void ErrorsNameTheirCause()
    {
        Assert.Contains("\"soon\"", Assert.Throws<HttpRequestException>(() => dapr.Advance("soon")).Message);
        Assert.Contains("NO_APP", Assert.Throws<KeyNotFoundException>(() => dapr.Request("/v1.0/metadata", app: "no-app")).Message);
    }
}
