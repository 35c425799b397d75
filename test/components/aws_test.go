package components

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/pubsubtest"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// aws is the URL of the emulator.
type aws string

func (a aws) settings(more settings) settings {
	return with(settings{"endpoint": string(a), "region": "us-east-1", "accessKey": "any", "secretKey": "any"}, more)
}

// The emulator finds the service in the header Authorization.
func authorization(service string) string {
	return "Authorization: AWS4-HMAC-SHA256 Credential=any/20260101/us-east-1/" + service + "/aws4_request, SignedHeaders=host, Signature=any"
}

// json calls an operation of a service that speaks JSON.
func (a aws) json(t *testing.T, service, operation, body string) string {
	t.Helper()
	return must(t, http.MethodPost, string(a), body, authorization(service), "X-Amz-Target: "+operation, "Content-Type: application/x-amz-json-1.0")
}

// form calls an operation of a service that takes forms.
func (a aws) form(t *testing.T, service, form string) {
	t.Helper()
	must(t, http.MethodPost, string(a), form, authorization(service), "Content-Type: application/x-www-form-urlencoded")
}

func (a aws) queue(t *testing.T, operation, queue, fields string) string {
	t.Helper()
	return a.json(t, "sqs", "AmazonSQS."+operation, fmt.Sprintf(`{"QueueUrl": "%s/123456789012/%s", %s}`, a, queue, fields))
}

func TestAWS(t *testing.T) {
	a := aws(servers.AWS(t))
	t.Setenv("AWS_ENDPOINT_URL", string(a)) // SES and Parameter Store have no setting for it
	t.Run("bindings.aws.dynamodb", a.dynamoDB)
	t.Run("bindings.aws.s3", a.s3)
	t.Run("bindings.aws.ses", a.ses)
	t.Run("bindings.aws.sns", a.sns)
	t.Run("bindings.aws.sqs", a.sqs)
	// The tests of Kinesis mostly wait, so they run beside the next one. The emulator loads a service at its first request.
	a.json(t, "kinesis", "Kinesis_20131202.ListStreams", `{}`)
	var waiting sync.WaitGroup
	defer waiting.Wait()
	waiting.Go(func() { t.Run("bindings.aws.kinesis", a.kinesis) })
	waiting.Go(func() { t.Run("a slow handler", a.slowHandler) })
	waiting.Go(func() { t.Run("a slow handler of a binding", a.slowBindingHandler) })
	waiting.Go(func() { t.Run("a slow handler without permission", a.slowHandlerWithoutPermission) })
	t.Run("pubsub.aws.snssqs", func(t *testing.T) {
		b := emulated("pubsub.aws.snssqs", a.settings(settings{"messageVisibilityTimeout": "8", "messageWaitTimeSeconds": "1"}))
		b.Slow = true
		pubsubtest.Run(t, b)
	})
	t.Run("lost queues", a.lostQueues)
	t.Run("secretstores.aws.parameterstore", a.parameterStore)
	t.Run("secretstores.aws.secretmanager", a.secretsManager)
}

func (a aws) dynamoDB(t *testing.T) {
	a.json(t, "dynamodb", "DynamoDB_20120810.CreateTable", `{"TableName": "orders", "BillingMode": "PAY_PER_REQUEST",
		"AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}], "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}]}`)
	b := openBinding(t, "bindings.aws.dynamodb", a.settings(settings{"table": "orders"}))
	b.call(t, "create", `{"id": "a", "count": 2}`, nil)
	assert.JSONEq(t, `{"Item": {"id": {"S": "a"}, "count": {"N": "2"}}}`,
		a.json(t, "dynamodb", "DynamoDB_20120810.GetItem", `{"TableName": "orders", "Key": {"id": {"S": "a"}}}`))
	b.fails(t, "create", `{"count": 2}`, nil, "ValidationException")
}

func (a aws) s3(t *testing.T) {
	must(t, http.MethodPut, string(a)+"/files", "", authorization("s3"))
	b := openBinding(t, "bindings.aws.s3", a.settings(settings{"bucket": "files", "forcePathStyle": "true"}))
	testFiles(t, b, settings{"key": "a b.txt"})
	b.call(t, "bulkCreate", `{"items": [{"key": "a", "data": "1"}, {"key": "b", "data": "2"}]}`, nil)
	var signed struct{ PresignURL string }
	require.NoError(t, json.Unmarshal([]byte(b.call(t, "presign", "", settings{"key": "b", "presignTTL": "1h"})), &signed))
	require.Contains(t, signed.PresignURL, string(a)+"/files/b?")
	b.call(t, "bulkDelete", `{"keys": ["b"]}`, nil)
	assert.JSONEq(t, `[{"key": "a", "data": "1"}, {"key": "b", "error": "object not found"}]`, b.call(t, "bulkGet", `{"items": [{"key": "a"}, {"key": "b"}]}`, nil))
}

// ses uses a mock server, because the emulator does not show an e-mail.
func (a aws) ses(t *testing.T) {
	forms := make(chan url.Values, 1)
	t.Setenv("AWS_ENDPOINT_URL", serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = r.ParseForm()
		forms <- r.PostForm
		fmt.Fprint(w, `<SendEmailResponse><SendEmailResult><MessageId>1</MessageId></SendEmailResult></SendEmailResponse>`)
	})))
	b := openBinding(t, "bindings.aws.ses", settings{"region": "us-east-1", "accessKey": "any", "secretKey": "any", "emailFrom": "shop@example.com"})
	b.call(t, "create", textJSON, settings{"emailTo": "a@example.com;b@example.com", "subject": "Order"})
	form := next(t, forms)
	for field, want := range (settings{
		"Source": "shop@example.com", "Destination.ToAddresses.member.2": "b@example.com", "Message.Subject.Data": "Order", "Message.Body.Html.Data": text,
	}) {
		assert.Equal(t, want, form.Get(field), field)
	}
}

func (a aws) sns(t *testing.T) {
	const topic = "arn:aws:sns:us-east-1:123456789012:news"
	a.form(t, "sns", "Action=CreateTopic&Name=news")
	a.json(t, "sqs", "AmazonSQS.CreateQueue", `{"QueueName": "news"}`)
	a.form(t, "sns", "Action=Subscribe&Protocol=sqs&Endpoint=arn:aws:sqs:us-east-1:123456789012:news&TopicArn="+topic)
	b := openBinding(t, "bindings.aws.sns", a.settings(settings{"topicArn": topic}))
	for message, want := range (settings{textJSON: text, `{"id":1}`: `{"id":1}`, "12345678": "12345678"}) {
		b.call(t, "create", `{"subject": "Order", "message": `+message+`}`, nil)
		var received struct{ Messages []struct{ Body string } }
		require.NoError(t, json.Unmarshal([]byte(a.queue(t, "ReceiveMessage", "news", `"VisibilityTimeout": 3600`)), &received))
		require.Len(t, received.Messages, 1)
		var got struct{ Subject, Message string }
		require.NoError(t, json.Unmarshal([]byte(received.Messages[0].Body), &got))
		assert.Equal(t, "Order", got.Subject)
		assert.Equal(t, want, got.Message)
	}
	b.fails(t, "create", `{"id": 1}`, nil, "must be a JSON object with the field")
}

func (a aws) sqs(t *testing.T) {
	a.json(t, "sqs", "AmazonSQS.CreateQueue", `{"QueueName": "jobs", "Attributes": {"VisibilityTimeout": "1"}}`)
	testQueue(t, openBinding(t, "bindings.aws.sqs", a.settings(settings{"queueName": "jobs"})), nil)
	eventually.True(t, func() bool {
		attributes := a.queue(t, "GetQueueAttributes", "jobs", `"AttributeNames": ["ApproximateNumberOfMessages", "ApproximateNumberOfMessagesNotVisible"]`)
		return strings.Count(attributes, `"0"`) == 2
	}, "the queue is empty")
}

func (a aws) parameterStore(t *testing.T) {
	for _, p := range [][2]string{{"/shop/db", "old"}, {"/shop/db", "new"}, {"denied", "x"}} {
		a.json(t, "ssm", "AmazonSSM.PutParameter", fmt.Sprintf(`{"Name": %q, "Value": %q, "Type": "SecureString", "Overwrite": true}`, p[0], p[1]))
	}
	s := openSecrets(t, "secretstores.aws.parameterstore", a.settings(nil))
	s.gives(t, "%2Fshop%2Fdb", `{"/shop/db": "new"}`)
	s.gives(t, "%2Fshop%2Fdb?metadata.version_id=1", `{"/shop/db": "old"}`)
	s.gives(t, "bulk", `{"/shop/db": {"/shop/db": "new"}}`)
	s.resolves(t, "denied:1", settings{"denied": "x"})
	s.refuses(t, http.StatusInternalServerError, "missing")
	s.refuses(t, http.StatusForbidden, "denied", "denied:1", "/denied", " denied", "arn:aws:ssm:us-east-1:123456789012:parameter/denied")
	openSecrets(t, "secretstores.aws.parameterstore", a.settings(settings{"prefix": "/shop/"})).gives(t, "db", `{"db": "new"}`)
}

func (a aws) secretsManager(t *testing.T) {
	a.json(t, "secretsmanager", "secretsmanager.CreateSecret", `{"Name": "denied-not", "SecretString": "{\"user\": \"u\"}"}`)
	var denied struct{ ARN string }
	require.NoError(t, json.Unmarshal([]byte(a.json(t, "secretsmanager", "secretsmanager.CreateSecret", `{"Name": "denied", "SecretString": "x"}`)), &denied))
	s := openSecrets(t, "secretstores.aws.secretmanager", a.settings(settings{"multipleKeyValuesPerSecret": "true"}))
	s.gives(t, "denied-not", `{"user": "u"}`)
	s.gives(t, "bulk", `{"denied-not": {"user": "u"}}`)
	s.resolves(t, denied.ARN, settings{"denied": "x"})
	s.refuses(t, http.StatusInternalServerError, "missing")
	s.refuses(t, http.StatusForbidden, "denied", denied.ARN, denied.ARN[:len(denied.ARN)-len("-AbCdEf")])
}
