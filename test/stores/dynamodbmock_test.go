package stores

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/state/stateerr"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

// dynamoMock gives the responses that no emulator gives.
type dynamoMock struct {
	mu         sync.Mutex
	operations []string
	header     http.Header
	body       string
}

// newDynamoMock returns a mock that calls answer with the operation, the request and how many came before. It
// answers the read with which a store opens by itself.
func newDynamoMock(t *testing.T, respond func(operation, body string, before int) (int, string)) (*dynamoMock, component.Spec) {
	t.Helper()
	m, opened := new(dynamoMock), false
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		m.mu.Lock()
		defer m.mu.Unlock()
		status, text := http.StatusOK, "{}"
		if opened {
			_, operation, _ := strings.Cut(r.Header.Get("X-Amz-Target"), ".")
			status, text = respond(operation, string(body), len(m.operations))
			m.operations = append(m.operations, operation)
		}
		opened, m.header, m.body = true, r.Header, string(body)
		w.Header().Set("X-Amz-Crc32", fmt.Sprint(crc32.ChecksumIEEE([]byte(text))))
		w.WriteHeader(status)
		io.WriteString(w, text)
	}))
	t.Cleanup(server.Close)
	return m, dynamoDB(server.URL)
}

func (m *dynamoMock) seen() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return strings.Join(m.operations, " ")
}

func dynamoError(name, fields string) (int, string) {
	return http.StatusBadRequest, `{"__type":"com.amazonaws.dynamodb.v20120810#` + name + `"` + fields + `}`
}

func TestDynamoDBRecognizesItsOwnWrite(t *testing.T) {
	t.Parallel()
	m, s := newDynamoMock(t, func(_, body string, before int) (int, string) {
		var put struct {
			Item                                json.RawMessage
			ReturnValuesOnConditionCheckFailure string
		}
		if json.Unmarshal([]byte(body), &put) != nil || before == 0 || put.ReturnValuesOnConditionCheckFailure != "ALL_OLD" {
			return http.StatusInternalServerError, "{}"
		}
		return dynamoError("ConditionalCheckFailedException", `,"Item":`+string(put.Item))
	})
	r := jsonValue("k", `1`)
	r.ETag = "first"
	require.NoError(t, newClient(t, s).save(r))
	require.Equal(t, "PutItem PutItem", m.seen())
}

func TestDynamoDBRepeatsAThrottledTransaction(t *testing.T) {
	t.Parallel()
	m, s := newDynamoMock(t, func(_, _ string, before int) (int, string) {
		if before == 1 {
			return http.StatusOK, "{}"
		}
		other := map[bool]string{true: "None", false: "ConditionalCheckFailed"}[before == 0]
		return dynamoError("TransactionCanceledException", fmt.Sprintf(`,"CancellationReasons":[{"Code":%q},{"Code":"ThrottlingError"}]`, other))
	})
	c, operations := newClient(t, s), []state.Operation{deleteOf("a", state.Condition{ETag: "1"}), deleteOf("b", state.Condition{})}
	require.NoError(t, c.transact(operations...))
	require.ErrorContains(t, c.transact(operations...), "etag mismatch")
	require.Len(t, strings.Fields(m.seen()), 3, "a conflict is not repeated")
}

func TestDynamoDBSendsAloneWhatABatchLeaves(t *testing.T) {
	t.Parallel()
	const b = `{"key":{"S":"app||b"}}`
	for want, batch := range map[string]func() (int, string){
		"BatchWriteItem PutItem PutItem BatchGetItem GetItem GetItem": func() (int, string) { return dynamoError("AccessDeniedException", "") },
		"BatchWriteItem PutItem BatchGetItem GetItem": func() (int, string) {
			return http.StatusOK, `{"UnprocessedItems":{"state":[{"PutRequest":{"Item":` + b + `}}]},"UnprocessedKeys":{"state":{"Keys":[` + b + `]}}}`
		},
	} {
		m, s := newDynamoMock(t, func(operation, _ string, _ int) (int, string) {
			if strings.HasPrefix(operation, "Batch") {
				return batch()
			}
			return http.StatusOK, `{"Item":{"value":{"S":"1"}}}`
		})
		c := newClient(t, s)
		require.NoError(t, c.save(jsonValue("a", `1`), jsonValue("b", `1`)))
		items, err := c.BulkGet(t.Context(), "statestore", []string{"a", "b"}, 0, nil)
		require.NoError(t, err)
		require.Equal(t, "1", string(items[1].Data))
		require.Equal(t, want, m.seen())
	}
}

// Settings of state.aws.dynamodb: endpoint, region, awsRegion, accessKey, secretKey, sessionToken, table, partitionKey, ttlAttributeName.
func TestDynamoDBSettingsReachTheService(t *testing.T) {
	t.Parallel()
	for _, region := range []string{"region", "awsRegion"} {
		m, s := newDynamoMock(t, func(string, string, int) (int, string) { return http.StatusOK, "{}" })
		s.Metadata = map[string]string{
			"endpoint": s.Metadata["endpoint"], region: "eu-north-1", "accessKey": "id", "secretKey": "se/cr+et", "sessionToken": "token",
			"table": "carts", "partitionKey": "pk", "ttlAttributeName": "until",
		}
		r := jsonValue("k", `1`)
		r.Metadata = map[string]string{"ttlInSeconds": "60"}
		require.NoError(t, newClient(t, s).save(r))
		m.mu.Lock()
		header, body := m.header, m.body
		m.mu.Unlock()
		require.Regexp(t, `Credential=id/\d+/eu-north-1/dynamodb/`, header.Get("Authorization"))
		require.Equal(t, "token", header.Get("X-Amz-Security-Token"))
		for _, want := range []string{`"TableName":"carts"`, `"pk":{"S":"app||k"}`, `"until":{"N":`} {
			require.Contains(t, body, want)
		}
	}
}

func TestDynamoDBScansOnlyOnDemand(t *testing.T) {
	t.Parallel()
	m, s := newDynamoMock(t, func(string, string, int) (int, string) { return dynamoError("AccessDeniedException", "") })
	c := newClient(t, with(s, "actorStateStore", "true"))
	store, err := c.ActorStore()
	require.NoError(t, err)
	require.False(t, store.Scannable)
	require.ErrorIs(t, c.ScanActors(t.Context(), "type", "metadata", nil), stateerr.ErrCannotList)
	_, err = c.ListActorKeys(t.Context(), "type", "1", state.KeysRequest{Limit: 1})
	require.ErrorIs(t, err, stateerr.ErrCannotList)
	require.Empty(t, m.seen())

	_, err = c.Keys(t.Context(), "statestore", state.KeysRequest{Limit: 1})
	require.ErrorContains(t, err, "grant the permission dynamodb:Scan on the table state")
	require.Equal(t, "Scan", m.seen())
	require.Contains(t, m.body, `"ConsistentRead":true`)
}
