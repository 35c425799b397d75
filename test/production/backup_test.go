//go:build linux

package production

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

var (
	backupSeed  = flag.Uint64("seed", 1, "chooses the orders and the pauses of TestLiveBackups, and the sequence of its restores")
	backupCount = flag.Int("backups", 20, "how many backups TestLiveBackups takes of PostgreSQL; SQLite gets a quarter of that")
)

const (
	shopFlags = " --app-id shop --resources-path checkout/shop/resources --config checkout/shop/config.yaml"
	// Each transaction of the ledger writes its number to these keys. All other rows sort between them, so an export
	// without a snapshot reads them at different times.
	firstLedgerKey, lastLedgerKey = "a-ledger", "z-ledger"
	// fillers is a number of values that take several pages of a scan.
	fillers = 2500
	// approvalLag is how many orders are placed before an order gets its approval, so that some wait while others run.
	approvalLag = 10
)

// orderKind is one way through the workflow of samples/checkout.
type orderKind struct {
	fields string // of the order's JSON
	// approval is the payload of the event that the order waits for, or empty.
	approval string
	status   string
	// result is a part of the output or of the failure.
	result string
}

var orderKinds = []orderKind{
	{fields: `"count": 2`, status: "COMPLETED", result: `"total":30`},
	{fields: `"card": "expired"`, status: "FAILED", result: "the card has expired"},
	{fields: `"count": 20`, approval: "true", status: "COMPLETED", result: `"total":300`},
	{fields: `"count": 20`, approval: "false", status: "FAILED", result: "the order was rejected"},
}

// progress counts the requests that the shop has acknowledged.
type progress struct{ orders, transactions int }

// backup is a file, with the progress before and after its export.
type backup struct {
	file          string
	before, after progress
}

// shop is the app of samples/checkout that has the workflows.
type shop struct {
	*machine
	port   string
	client http.Client
	// kinds has the kind of each order. It belongs to placeOrders until the load has ended.
	kinds                []orderKind
	orders, transactions atomic.Int64
}

// TestLiveBackups takes backups of samples/checkout under load, and restores each in place. The seed does not decide
// how the processes interleave.
func TestLiveBackups(t *testing.T) {
	t.Parallel()
	t.Run("postgresql", func(t *testing.T) { testLiveBackups(newDeployment(t), *backupCount) })
	t.Run("sqlite", func(t *testing.T) {
		m := newDeployment(t)
		store := strings.Replace(rig.ActorStore("sqlite", "connectionString", m.home+"/shop.db"), "name: store", "name: statestore", 1)
		require.NoError(t, os.WriteFile(m.home+"/checkout/shop/resources/statestore.yaml", []byte(store), 0o600))
		testLiveBackups(m, max(*backupCount/4, 1))
	})
}

func testLiveBackups(m *machine, count int) {
	m.t.Logf("-seed %d", *backupSeed)
	random := rand.New(rand.NewPCG(*backupSeed, 0))
	m.start("dapr run --app-id prices --app-port "+servers.FreePort(m.t)+" -- go run checkout/prices/main.go", "up and running")
	m.start("dapr run --app-id payment --app-port "+servers.FreePort(m.t)+" -- python3 checkout/payment/app.py", "up and running")
	m.await(`dapr invoke --app-id payment --method charges --data '{"item": "hat", "count": 1}'`, "total")
	s := &shop{machine: m, client: http.Client{Timeout: rig.Deadline}}
	app := s.run()
	backups := s.backUpUnderLoad(random, count)
	app.Stop()
	require.False(m.t, m.t.Failed(), "no request may fail during a backup")
	m.sh("dapr state set --app-id payment neighbor 4711")

	resumed := 0
	for _, i := range random.Perm(count) {
		b := backups[i]
		require.Contains(m.t, m.sh("dapr state import --replace --yes --input-file "+b.file+shopFlags), "Imported and verified")
		app = s.run()
		s.checkLedger(b)
		open := s.finishOrders(b)
		app.Stop()
		m.t.Logf("%+v had at least %d open orders", b, open)
		resumed += open
	}
	require.Positive(m.t, resumed, "the backups have had no work to resume")
	require.Contains(m.t, m.sh("dapr state get --app-id payment neighbor"), "4711")
}

func (s *shop) run() *rig.Process {
	s.port = servers.FreePort(s.t)
	app := s.start("dapr run --dapr-http-port "+s.port+shopFlags+" -- node checkout/shop/app.mjs", "up and running")
	app.Await("the worker connects", func() bool {
		return strings.Contains(s.call(http.MethodGet, "metadata", "").Body, `"connectedWorkers":1`)
	})
	return app
}

// call may be used from any goroutine.
func (s *shop) call(method, path, body string) rig.Answer {
	response, err := rig.Request(&s.client, method, "http://127.0.0.1:"+s.port+"/v1.0/"+path, body, "dapr-api-token: "+token)
	assert.NoError(s.t, err)
	return response
}

// post fails the test and returns false unless the request succeeds.
func (s *shop) post(path, body string) bool {
	response := s.call(http.MethodPost, path, body)
	return assert.Equal(s.t, 2, response.Status/100, "%s: %s", path, response.Body)
}

func (s *shop) progress() progress {
	return progress{orders: int(s.orders.Load()), transactions: int(s.transactions.Load())}
}

func (s *shop) backUpUnderLoad(random *rand.Rand, count int) []backup {
	values := make([]string, fillers)
	for i := range values {
		values[i] = fmt.Sprintf(`{"key": "filler-%d", "value": 0}`, i)
	}
	s.post("state/statestore", "["+strings.Join(values, ",")+"]")

	var load sync.WaitGroup
	defer load.Wait()
	ctx, cancel := context.WithCancel(s.t.Context())
	defer cancel()
	load.Go(func() { s.writeLedger(ctx) })
	load.Go(func() { s.placeOrders(ctx) })
	eventually.True(s.t, func() bool { return s.orders.Load() > approvalLag && s.transactions.Load() > 0 }, "the load begins")

	backups := make([]backup, count)
	for i := range backups {
		time.Sleep(time.Duration(random.IntN(100)) * time.Millisecond)
		b := backup{file: fmt.Sprintf("backup-%d.state", i), before: s.progress()}
		s.sh("dapr state export --live --output-file " + b.file + shopFlags)
		b.after = s.progress()
		backups[i] = b
	}
	return backups
}

func (s *shop) writeLedger(ctx context.Context) {
	const transaction = `{"operations": [{"operation": "upsert", "request": {"key": %[1]q, "value": %[3]d}},
		{"operation": "upsert", "request": {"key": %[2]q, "value": %[3]d}}]}`
	for n := int64(1); backoff.Sleep(ctx, 2*time.Millisecond); n++ {
		if !s.post("state/statestore/transaction", fmt.Sprintf(transaction, firstLedgerKey, lastLedgerKey, n)) {
			return
		}
		s.transactions.Store(n)
	}
}

func (s *shop) placeOrders(ctx context.Context) {
	random := rand.New(rand.NewPCG(*backupSeed, 1))
	for id := 0; backoff.Sleep(ctx, time.Duration(random.IntN(150))*time.Millisecond); id++ {
		kind := orderKinds[random.IntN(len(orderKinds))]
		s.kinds = append(s.kinds, kind)
		input := fmt.Sprintf(`{"data": {"id": "%d", "item": "hat", "tenant": "tenant-%d", %s}}`, id, random.IntN(3), kind.fields)
		if !s.post(fmt.Sprint("workflows/dapr/order/start?instanceID=", id), input) {
			return
		}
		s.orders.Add(1)
		if earlier := id - approvalLag; earlier >= 0 && s.kinds[earlier].approval != "" {
			s.post(approvalPath(earlier), s.kinds[earlier].approval)
		}
	}
}

func approvalPath(id int) string { return fmt.Sprintf("workflows/dapr/%d/raiseEvent/approval", id) }

func (s *shop) value(key string) string {
	response := s.call(http.MethodGet, "state/statestore/"+key, "")
	require.Less(s.t, response.Status, 300, response.Body)
	return response.Body
}

func (s *shop) checkLedger(b backup) {
	first := s.value(firstLedgerKey)
	require.Equal(s.t, first, s.value(lastLedgerKey), "%s splits a transaction", b.file)
	n, err := strconv.Atoi(first)
	require.NoError(s.t, err)
	require.GreaterOrEqual(s.t, n, b.before.transactions, "%s lacks an acknowledged transaction", b.file)
	require.LessOrEqual(s.t, n, b.after.transactions+1, "a later transaction has survived the restore of %s", b.file)
}

// instance is the response for a workflow instance. It is empty if there is no such instance.
type instance struct {
	RuntimeStatus string
	Properties    map[string]string
}

func (i instance) isOpen() bool { return i.RuntimeStatus == "PENDING" || i.RuntimeStatus == "RUNNING" }

func (s *shop) instance(id int) (i instance) {
	response := s.call(http.MethodGet, fmt.Sprint("workflows/dapr/", id), "")
	if response.Status != http.StatusNotFound {
		require.Less(s.t, response.Status, 300, response.Body)
		require.NoError(s.t, json.Unmarshal([]byte(response.Body), &i))
	}
	return i
}

// finishOrders checks that the restored orders end as they should. It returns how many it has seen open.
func (s *shop) finishOrders(b backup) (open int) {
	restored := 0
	for id, kind := range s.kinds {
		where := fmt.Sprintf("the order %d after the restore of %s", id, b.file)
		i := s.instance(id)
		if i.isOpen() {
			open++
			// An approval that was acknowledged before the export must come from the file.
			if kind.approval != "" && id+approvalLag+1 >= b.before.orders {
				s.call(http.MethodPost, approvalPath(id), kind.approval) // The order may have ended meanwhile.
			}
			eventually.True(s.t, func() bool { return !s.instance(id).isOpen() }, "%s ends", where)
			i = s.instance(id)
		}
		reserved := s.value(fmt.Sprint("reserved-", id)) != ""
		require.Equal(s.t, i.RuntimeStatus == "COMPLETED", reserved, "the reservation of %s: %+v", where, i)
		if i.RuntimeStatus == "" {
			continue
		}
		require.Equal(s.t, restored, id, "an earlier order is missing before %s", where)
		require.Equal(s.t, kind.status, i.RuntimeStatus, "%s: %+v", where, i)
		require.Contains(s.t, fmt.Sprint(i.Properties), kind.result, where)
		restored++
	}
	require.GreaterOrEqual(s.t, restored, b.before.orders, "%s lacks an acknowledged order", b.file)
	require.LessOrEqual(s.t, restored, b.after.orders+1, "a later order has survived the restore of %s", b.file)
	return open
}
