package workersdk_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/history/workersdk"
)

var stacks = []struct{ name, stack, want string }{
	{"Python", `  File "/shop/.venv/lib/python3.12/site-packages/durabletask/worker.py", line 1210, in execute
    self.process_event(ctx, new_event)
  File "/shop/app.py", line 12, in checkout
    total = price(order)
  File "/shop/prices.py", line 3, in price
    return json.loads(order)["totl"]
  File "/usr/lib/python3.12/json/__init__.py", line 346, in loads
  File "<frozen os>", line 685, in __getitem__
`, "/shop/prices.py:3 in price"},
	{"Python on Windows", "  File \"C:\\shop\\app.py\", line 7, in pay\r\n  File \"C:\\Python312\\Lib\\json\\decoder.py\", line 3, in decode\r\n", `C:\shop\app.py:7 in pay`},
	{"JavaScript", `TypeError: Cannot read properties of undefined (reading 'total')
    at JSON.parse (<anonymous>)
    at new URL (node:internal/url:825:25)
    at Task.get (/shop/node_modules/@dapr/dapr/task.js:4:1)
    at async checkout (file:///my shop (old)/app.mjs:9:21)
    at main (/shop/app.js:30:1)`, "/my shop (old)/app.mjs:9 in checkout"},
	{"anonymous JavaScript", "Error: no\n    at /shop/app.ts:4:11", "/shop/app.ts:4"},
	{"Go", `goroutine 7 [running]:
runtime/debug.Stack()
	/usr/local/go/src/runtime/debug/stack.go:26 +0x5e
github.com/dapr/durabletask-go/task.(*taskExecutor).ExecuteActivity.func1()
	/go/pkg/mod/github.com/dapr/durabletask-go@v0.10.0/task/executor.go:70 +0x45
panic({0x8b2, 0xc00})
	/usr/local/go/src/runtime/panic.go:783 +0x132
main.(*shop).charge({0xa1, 0xc0})
	/shop/main.go:41 +0x1d`, "/shop/main.go:41 in main.(*shop).charge"},
	{"Java", `	at java.base/java.util.Objects.requireNonNull(Objects.java:233)
	at io.dapr.durabletask.Task.await(Task.java:12)
	at app//shop.Checkout.lambda$create$0(Checkout.java:18)
	at shop.Main.main(Main.java:5)`, "Checkout.java:18 in shop.Checkout.lambda$create$0"},
	{".NET", `   at System.Collections.Generic.Dictionary.get_Item(TKey key)
   at Dapr.Workflow.Worker.Run(String id) in /_/src/Worker.cs:line 80
   at Shop.Checkout.RunAsync(WorkflowContext context, Order order) in C:\shop\Checkout.cs:line 14`, `C:\shop\Checkout.cs:14 in Shop.Checkout.RunAsync`},
	{"only libraries", "Error: no\n    at run (/shop/node_modules/a/b.js:1:1)", ""},
	{"no line numbers", "   at Shop.Checkout.RunAsync(WorkflowContext context)", ""},
	{"empty", "", ""},
}

func TestOwn(t *testing.T) {
	for _, c := range stacks {
		frame, found := workersdk.OwnFrame(c.stack)
		if assert.Equal(t, c.want != "", found, c.name) && found {
			assert.Equal(t, c.want, frame.String(), c.name)
		}
	}
}

func FuzzOwn(f *testing.F) {
	for _, c := range stacks {
		f.Add(c.stack)
	}
	f.Fuzz(func(t *testing.T, stack string) {
		frame, found := workersdk.OwnFrame(stack)
		if !found {
			assert.Zero(t, frame)
			return
		}
		assert.Positive(t, frame.Line)
		assert.NotEmpty(t, frame.File)
		assert.NotContains(t, frame.String(), "\n")
	})
}
