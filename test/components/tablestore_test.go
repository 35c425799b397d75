package components

import (
	"io"
	"net/http"
	"sync/atomic"
	"testing"

	ots "github.com/aliyun/aliyun-tablestore-go-sdk/tablestore/otsprotocol"
	"github.com/stretchr/testify/assert"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/protoadapt"
)

func TestTableStore(t *testing.T) {
	t.Parallel()
	var row atomic.Value // the only one of the mock server
	consumed := &ots.ConsumedCapacity{CapacityUnit: &ots.CapacityUnit{Read: proto.Int32(1), Write: proto.Int32(1)}}
	endpoint := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var response protoadapt.MessageV1
		switch r.URL.Path {
		case "/PutRow":
			body, _ := io.ReadAll(r.Body)
			put := new(ots.PutRowRequest)
			assert.NoError(t, proto.Unmarshal(body, protoadapt.MessageV2Of(put)))
			assert.Equal(t, "orders", put.GetTableName())
			row.Store(put.GetRow())
			response = &ots.PutRowResponse{Consumed: consumed}
		case "/DeleteRow":
			row.Store([]byte{})
			response = &ots.DeleteRowResponse{Consumed: consumed}
		default:
			response = &ots.GetRowResponse{Consumed: consumed, Row: row.Load().([]byte)}
		}
		body, err := proto.Marshal(protoadapt.MessageV2Of(response))
		assert.NoError(t, err)
		_, _ = w.Write(body)
	}))
	b := openBinding(t, "bindings.alicloud.tablestore", settings{
		"endpoint": endpoint, "instanceName": "shop", "tableName": "orders", "accessKeyID": "any", "accessKey": "any",
	})
	const order, key = `{"id": "a", "count": 2, "paid": true}`, `{"id": "a"}`
	columns := settings{"primaryKeys": "id", "columnToGet": "count,paid"}
	b.call(t, "create", order, columns)
	assert.JSONEq(t, order, b.call(t, "get", key, columns))
	b.call(t, "create", `{"id": "a", "count": -9007199254740993, "paid": 0.5}`, columns)
	assert.Equal(t, `{"count":-9007199254740993,"id":"a","paid":0.5}`, b.call(t, "get", key, columns)) //nolint:testifylint // JSONEq rounds large numbers
	b.call(t, "delete", key, columns)
	assert.Empty(t, b.call(t, "get", key, columns))
	b.fails(t, "create", `{"id": 1}`, columns, "invalid input")
}
