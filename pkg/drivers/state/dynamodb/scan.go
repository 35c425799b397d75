package dynamodb

import (
	"context"
	"fmt"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
)

// ScanKeys implements driver.KeyScanner. The service reads and bills all items of the table, and then filters them.
func (s *store) ScanKeys(ctx context.Context, r driver.ScanRequest) (driver.ScanPage, error) {
	scan := &dynamodb.ScanInput{
		TableName: &s.table, ConsistentRead: new(true), Limit: new(int32(r.Limit)),
		ProjectionExpression: new("#key"), ExpressionAttributeNames: map[string]string{"#key": s.keyName},
	}
	var filters []string
	values := attributes{}
	if r.Prefix != "" {
		filters = append(filters, "begins_with(#key, :prefix)")
		values[":prefix"] = text(r.Prefix)
	}
	if s.ttlName != "" {
		filters = append(filters, "NOT #expires <= :now")
		scan.ExpressionAttributeNames["#expires"] = s.ttlName
		values[":now"] = inSeconds(0)
	}
	if len(filters) > 0 {
		scan.FilterExpression, scan.ExpressionAttributeValues = new(strings.Join(filters, " AND ")), values
	}
	if r.Token != "" {
		scan.ExclusiveStartKey = s.key(r.Token)
	}
	response, err := s.client.Scan(ctx, scan)
	if hasCode(err, "AccessDeniedException") {
		return driver.ScanPage{}, fmt.Errorf("grant the permission dynamodb:Scan on the table %s: %w", s.table, err)
	}
	if err != nil {
		return driver.ScanPage{}, err
	}
	page := driver.ScanPage{Token: textOf(response.LastEvaluatedKey[s.keyName])}
	for _, item := range response.Items {
		page.Keys = append(page.Keys, driver.ScannedKey{Name: textOf(item[s.keyName])})
	}
	return page, nil
}
