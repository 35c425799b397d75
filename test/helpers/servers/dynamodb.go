package servers

import "testing"

// DynamoDBWithTransactions is DynamoDB with a slower emulator that has transactions.
func DynamoDBWithTransactions(tb testing.TB, table, key string) string {
	tb.Helper()
	url := AWS(tb)
	if err := createTable(url, table, key); err != nil {
		tb.Fatal(err)
	}
	return url
}
