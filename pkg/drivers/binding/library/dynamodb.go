package library

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"

	"github.com/aws/aws-sdk-go-v2/feature/dynamodb/attributevalue"
	awsdynamodb "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/dapr/components-contrib/bindings"
	"github.com/dapr/components-contrib/bindings/aws/dynamodb"
	awscommon "github.com/dapr/components-contrib/common/aws"
	"github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/runtime/unexported"
)

var (
	dynamoClientField = unexported.Declare[awscommon.DynamoDBClient]("dynamodbClient", unexported.MadeBy(dynamodb.NewDynamoDB))
	dynamoTableField  = unexported.Declare[string]("table", unexported.MadeBy(dynamodb.NewDynamoDB))
)

// NewDynamoDB returns the driver of bindings.aws.dynamodb. The library's driver rounds numbers to
// 16 digits, although DynamoDB keeps 38.
func NewDynamoDB(l logger.Logger) bindings.OutputBinding {
	return output{dynamodb.NewDynamoDB(l), func(ctx context.Context, driver bindings.OutputBinding, req *bindings.InvokeRequest) (*bindings.InvokeResponse, error) {
		decoder := json.NewDecoder(bytes.NewReader(req.Data))
		decoder.UseNumber()
		var object map[string]any
		if !json.Valid(req.Data) || decoder.Decode(&object) != nil || object == nil {
			return nil, errors.New("the data must be a JSON object with the attributes of the item")
		}
		item, err := attributevalue.MarshalMap(object)
		if err != nil {
			return nil, err
		}
		client := *dynamoClientField.Of(driver)
		_, err = client.PutItem(ctx, &awsdynamodb.PutItemInput{TableName: dynamoTableField.Of(driver), Item: item})
		return nil, err
	}}
}
