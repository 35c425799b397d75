//go:build linux

package e2e

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

const agentSample = "../../samples/agent"

// productionStores has the names of the default stores. Its arguments are the database and the URL of S3.
const productionStores = `{apiVersion: dapr.io/v1alpha1, kind: Component, metadata: {name: searchstore},
  spec: {type: search.postgresql, version: v1, metadata: [{name: connectionString, value: %[1]q}]}}
---
{apiVersion: dapr.io/v1alpha1, kind: Component, metadata: {name: vectorstore},
  spec: {type: vector.postgresql, version: v1, metadata: [{name: connectionString, value: %[1]q}]}}
---
{apiVersion: dapr.io/v1alpha1, kind: Component, metadata: {name: binarystore},
  spec: {type: binarystore.aws.s3, version: v1, metadata: [{name: endpoint, value: %[2]q}, {name: bucket, value: files},
    {name: forcePathStyle, value: "true"}, {name: partSize, value: 5Mi}, {name: region, value: us-east-1},
    {name: accessKey, value: any}, {name: secretKey, value: any}]}}`

var agentQuestions = []string{"shipping", "How do I clean a felt hat?", "Is the return label free?", "orders above 50 euros", "xylophone"}

// agent is the sample's library, beside the sidecar with that HTTP port. The sample only searches, so the test also
// stores each of its documents as a file and as a vector.
type agent struct {
	t    *testing.T
	port int
}

func (a agent) python(code string, args ...string) string {
	cmd := exec.CommandContext(a.t.Context(), "python3", append([]string{"-B", "-c", "import library, pathlib, sys; " + code}, args...)...)
	cmd.Dir, cmd.Env = agentSample, append(os.Environ(), fmt.Sprintf("DAPR_HTTP_PORT=%d", a.port))
	out, err := cmd.CombinedOutput()
	require.NoError(a.t, err, "%s", out)
	return string(out)
}

// call sends a request that must succeed. A body that is no string is sent as JSON.
func (a agent) call(method, path string, body any) string {
	text, isText := body.(string)
	if !isText {
		data, err := json.Marshal(body)
		require.NoError(a.t, err)
		text = string(data)
	}
	res, err := rig.Request(new(http.Client), method, fmt.Sprintf("http://127.0.0.1:%d/v1.0-alpha1/%s", a.port, path), text)
	require.NoError(a.t, err)
	require.Less(a.t, res.Status, 300, "%s: %s", path, res.Body)
	return res.Body
}

// embed counts the words of a text in 64 buckets. The weights need every bit of a float32.
func embed(text string) []float32 {
	values := make([]float32, 64)
	for word := range strings.FieldsSeq(strings.ToLower(text)) {
		values[crc32.ChecksumIEEE([]byte(word))%64] += float32(len(word)) / 7
	}
	for i := range values {
		values[i] += float32(i) / 3000 // no two records are equally near
	}
	return values
}

func (a agent) learn() (files []string) {
	a.python(`library.store(pathlib.Path("documents"))`)
	a.call("POST", "vector/vectorstore/collections/shop", map[string]any{"dimensions": 64, "metric": "DISTANCE_METRIC_EUCLIDEAN"})
	upload := func(name string, content []byte) {
		files = append(files, "binarystore/binarystore/shop/"+url.PathEscape(name))
		a.call("PUT", files[len(files)-1], string(content))
	}
	paths, err := filepath.Glob(agentSample + "/documents/*.txt")
	require.NoError(a.t, err)
	for _, path := range paths {
		text, err := os.ReadFile(path)
		require.NoError(a.t, err)
		name := filepath.Base(path)
		upload(name, text)
		record := map[string]any{"id": name, "values": embed(string(text)), "payload": text, "metadata": map[string]any{"bytes": len(text), "tags": []string{"hats"}}}
		require.Contains(a.t, a.call("POST", "vector/vectorstore/collections/shop/vectors", map[string]any{"records": []any{record}}), "COMPLETED")
	}
	scan := make([]byte, 6<<20) // two parts in S3, and more than the limit of a request's body
	rand.NewChaCha8([32]byte{}).Read(scan)
	upload("Invoice #12 [final].pdf", scan)
	upload("empty", nil)
	return files
}

// responds returns what the sample finds, the nearest records without their scores, and the checksums of the files.
func (a agent) responds(files []string) string {
	all := a.python("[print(library.find(question)) for question in sys.argv[1:]]", agentQuestions...)
	for _, question := range agentQuestions {
		query := map[string]any{"vector": map[string]any{"values": embed(question)}, "includeValues": true, "includePayload": true}
		var found struct{ Matches []struct{ Record any } }
		require.NoError(a.t, json.Unmarshal([]byte(a.call("POST", "vector/vectorstore/collections/shop/query", map[string]any{"query": query})), &found))
		all += fmt.Sprintln(found.Matches)
	}
	for _, path := range files {
		all += fmt.Sprintln(path, crc32.ChecksumIEEE([]byte(a.call("GET", path, ""))))
	}
	return all
}

func TestAgentSampleMovesToPostgreSQLAndS3(t *testing.T) {
	tier.Second(t, "needs pgvector and an emulator of S3")
	t.Parallel()
	s3 := servers.AWS(t)
	_, err := rig.Request(new(http.Client), "PUT", s3+"/files", "")
	require.NoError(t, err)
	production := rig.StartSidecar(t, "agent", rig.Given{
		Program: "daprd-all", Resources: fmt.Sprintf(productionStores, servers.PGVector(t), s3), Env: []string{"AWS_EC2_METADATA_DISABLED=true"},
	})
	cluster := httptest.NewServer(oneNamespace{"agent": production})
	defer cluster.Close()

	home := t.TempDir()
	env := []string{"HOME=" + home, "PATH=" + bin + ":" + os.Getenv("PATH"), "CLUSTER=-k -n shop --kubeconfig " + writeKubeconfig(t, cluster.URL)}
	shell := func(line string) string {
		cmd := exec.Command("bash", "-o", "pipefail", "-c", line)
		cmd.Dir, cmd.Env = home, env
		out, err := cmd.CombinedOutput()
		t.Logf("$ %s\n%s", line, out)
		require.NoError(t, err)
		return string(out)
	}
	defer killProcessesOf(home)
	shell("dapr run --app-id agent --detach")
	var apps []struct{ HTTPPort int }
	require.NoError(t, json.Unmarshal([]byte(shell("dapr list -o json")), &apps))
	laptop := agent{t, apps[0].HTTPPort}
	files := laptop.learn()
	want := laptop.responds(files)
	require.Contains(t, want, "['shipping: Shipping takes three to five business days.")
	require.Contains(t, want, base64.StdEncoding.EncodeToString([]byte("Clean a felt")))

	for kind, count := range map[string]int{"search": 3, "vector": 3, "binarystore": 5} {
		move := fmt.Sprintf("dapr %[1]s export -o - | dapr %[1]s import -f - $CLUSTER", kind)
		require.Contains(t, shell(move), fmt.Sprintf("Imported %d ", count))
		require.Contains(t, shell(move), fmt.Sprintf("left out %d that existed", count))
		// Each store has its own order.
		shell(fmt.Sprintf("cmp <(dapr %[1]s export -o - | sort) <(dapr %[1]s export -o - $CLUSTER | sort)", kind))
	}
	shell("dapr stop --app-id agent")
	require.Equal(t, want, agent{t, production.HTTPPort}.responds(files))
	require.Regexp(t, `\n\S+ +shipping +`, shell("dapr search query shop 'business days' $CLUSTER"))
}
