package servers

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// AzureStorage is an account in an emulator of Azure Storage.
type AzureStorage struct {
	// Account and Key are the credentials.
	Account, Key string
	// Blob, Queue and Table are the URLs of the services, http://host:port. The name of the
	// account is the first part of every path.
	Blob, Queue, Table string
}

// azureKey is "a key for tests" in base64.
const azureKey = "YSBrZXkgZm9yIHRlc3Rz"

// Azurite starts an emulator of Azure's Blob, Queue and Table Storage with one empty account.
func Azurite(tb testing.TB) AzureStorage {
	tb.Helper()
	const host = "127.0.0.1"
	node, program := find(tb, "node"), nodePackage(tb, "azurite/dist/src/azurite.js")
	s := AzureStorage{Account: "tests", Key: azureKey}
	s.Table = "http://" + start(tb, "", func(_, port string) *exec.Cmd {
		blob, queue := FreePort(tb), FreePort(tb)
		s.Blob, s.Queue = "http://"+host+":"+blob, "http://"+host+":"+queue
		cmd := exec.Command(node, program, "--disableTelemetry", "--inMemoryPersistence", "--silent", "--skipApiVersionCheck",
			"--blobHost", host, "--blobPort", blob, "--queueHost", host, "--queuePort", queue, "--tableHost", host, "--tablePort", port)
		cmd.Env = append(os.Environ(), "AZURITE_ACCOUNTS="+s.Account+":"+s.Key)
		return cmd
	}, func(address string) error { // the service for tables starts last
		return talk(address, "GET / HTTP/1.0\r\n\r\n", "HTTP/1.1 ")
	})
	return s
}

// cosmosDB starts the emulator without two bugs: it throws a TypeError if it reads a document that does not
// exist, and it ignores the header with the partition key of a transaction.
const cosmosDB = `
const [library, port] = process.argv.slice(1);
const handler = require(library + "/handler/read-document"), read = handler.default;
handler.default = (account, request, response, path) => {
	try {
		return read(account, request, response, path);
	} catch (error) {
		if (!(error instanceof TypeError)) throw error;
		response.statusCode = 404;
		return {code: "NotFound"};
	}
};
const body = require(library + "/json"), parse = body.default;
body.default = async request => {
	const value = await parse(request), partitionKey = request.headers["x-ms-documentdb-partitionkey"];
	return Array.isArray(value) ? value.map(operation => ({partitionKey, ...operation})) : value;
};
require(library).createHttpServer({keepAlive: true, keepAliveTimeout: 0}).listen(port, "127.0.0.1");
`

// CosmosDB starts an emulator of Azure Cosmos DB with a database and a container, whose partition
// key is /partitionKey. It returns the URL of the emulator and a key for it.
func CosmosDB(tb testing.TB, database, container string) (url, key string) {
	tb.Helper()
	node, program := find(tb, "node"), nodePackage(tb, "@vercel/cosmosdb-server/lib")
	url = "http://" + start(tb, "", func(_, port string) *exec.Cmd {
		return exec.Command(node, "--eval", cosmosDB, program, port)
	}, func(address string) error {
		return talk(address, "GET /dbs HTTP/1.0\r\n\r\n", "HTTP/1.1 200")
	})
	createInCosmosDB(tb, url+"/dbs", fmt.Sprintf(`{"id":%q}`, database))
	createInCosmosDB(tb, url+"/dbs/"+database+"/colls", fmt.Sprintf(`{"id":%q,"partitionKey":{"paths":["/partitionKey"],"kind":"Hash"}}`, container))
	return url, azureKey
}

func createInCosmosDB(tb testing.TB, url, body string) {
	tb.Helper()
	response, err := new(http.Client).Post(url, "application/json", strings.NewReader(body))
	if err != nil {
		tb.Fatal(err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusCreated {
		text, _ := io.ReadAll(response.Body)
		tb.Fatalf("create %s: %s: %s", body, response.Status, text)
	}
}
