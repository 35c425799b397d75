package library

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	ots "github.com/aliyun/aliyun-tablestore-go-sdk/tablestore"
	"github.com/dapr/components-contrib/bindings"
	"github.com/dapr/components-contrib/bindings/alicloud/tablestore"
	"github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/runtime/unexported"
)

var (
	otsTableField  = unexported.Declare[string]("metadata.TableName", unexported.MadeBy(tablestore.NewAliCloudTableStore))
	otsClientField = unexported.Declare[*ots.TableStoreClient]("client", unexported.MadeBy(tablestore.NewAliCloudTableStore))
)

// NewTableStore returns the driver of bindings.alicloud.tablestore. The library's driver stores every number as a
// DOUBLE. This one stores an integer beyond ±2^53, which that could round, as an INTEGER.
func NewTableStore(l logger.Logger) bindings.OutputBinding {
	return output{tablestore.NewAliCloudTableStore(l), func(ctx context.Context, driver bindings.OutputBinding, req *bindings.InvokeRequest) (*bindings.InvokeResponse, error) {
		if req.Operation != bindings.CreateOperation {
			return driver.Invoke(ctx, req)
		}
		var row map[string]any
		if err := json.Unmarshal(req.Data, &row); err != nil {
			return nil, err
		}
		change := &ots.PutRowChange{
			TableName:  cmp.Or(req.Metadata["tableName"], *otsTableField.Of(driver)),
			PrimaryKey: new(ots.PrimaryKey),
		}
		change.SetCondition(ots.RowExistenceExpectation_IGNORE)
		keys := strings.Split(req.Metadata["primaryKeys"], ",")
		for _, name := range keys {
			change.PrimaryKey.AddPrimaryKeyColumn(name, row[name])
		}
		keepLargeIntegers(row, req.Data)
		for name, value := range row {
			if !slices.Contains(keys, name) {
				change.AddColumn(name, value)
			}
		}
		start := time.Now()
		client := *otsClientField.Of(driver)
		if _, err := client.PutRow(&ots.PutRowRequest{PutRowChange: change}); err != nil {
			return nil, err
		}
		end := time.Now()
		return &bindings.InvokeResponse{Metadata: map[string]string{
			"start-time": start.Format(time.RFC3339Nano), "end-time": end.Format(time.RFC3339Nano), "duration": end.Sub(start).String(),
		}}, nil
	}}
}

// keepLargeIntegers replaces the values that may have been rounded when the row was decoded from the data.
func keepLargeIntegers(row map[string]any, data []byte) {
	const largestExact = 1 << 53
	var texts map[string]json.RawMessage
	_ = json.Unmarshal(data, &texts) // it is the same object
	for name, text := range texts {
		n, err := strconv.ParseInt(string(text), 10, 64)
		large := n > largestExact || n < -largestExact
		if err == nil && large {
			row[name] = n
		}
	}
}
