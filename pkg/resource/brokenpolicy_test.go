package resource

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const bankPolicy = `apiVersion: dapr.io/v1alpha1
kind: WorkflowAccessPolicy
metadata: {name: bank}
scopes: [bank]
spec:
  rules:
  - callers: [{appID: shop}]
    activities: [{name: charge}]
`

func loadForBank(t *testing.T, dir string) Loaded {
	t.Helper()
	loaded, err := readDirs([]string{dir}, Filter{AppID: "bank"})
	require.NoError(t, err)
	return loaded
}

func hasBrokenPolicy(l Loaded) bool {
	return slices.ContainsFunc(l.Mistakes, func(e *Error) bool { return e.Kind == KindWorkflowAccessPolicy })
}

func TestAPolicyThatCannotBeReadStillCounts(t *testing.T) {
	edit := func(pairs ...string) string { return strings.NewReplacer(pairs...).Replace(bankPolicy) }
	for name, text := range map[string]string{
		"open bracket":          edit("charge}]", "charge}"),
		"tab":                   edit("  rules", "\trules"),
		"bracket and kind":      edit("charge}]", "charge}", "WorkflowAccessPolicy", "Policy"),
		"bracket without rules": "kind: WorkflowAccessPolicy\nspec: {",
		"misspelled kind":       edit("Policy", "Polcy"),
		"lowercase kind":        edit("WorkflowAccessPolicy", "workflowaccesspolicy"),
		"another kind":          edit("WorkflowAccessPolicy", "Grants"),
		"no kind":               edit("kind:", "type:"),
		"no kind or group":      edit("kind:", "type:", "apiVersion:", "api:"),
		"no group":              edit("dapr.io/", ""),
		"another group":         edit("dapr.io/", "example.com/"),
		"another version":       edit("v1alpha1", "v1"),
		"unknown tag":           edit("charge", "!charge x"),
		"code page":             "# f\xfcr die Bank\n" + bankPolicy,
		"UTF-16 without a mark": strings.Join(strings.Split(bankPolicy, ""), "\x00") + "\x00",
		"list":                  "- " + strings.ReplaceAll(bankPolicy, "\n", "\n  "),
		"no separator":          bankPolicy + store("a", "") + "scopes: [shop]\n",
		"two policies in one":   bankPolicy + edit("bank", "mail"),
		"two IDs in a scope":    edit("[bank]", "[bank mail]"),
		"pattern in scopes":     edit("[bank]", `["*"]`),
		"scopes are no list":    edit("[bank]", "bank"),
		"misspelled scopes":     edit("scopes", "scope"),
		"scopes in metadata":    edit("}\nscopes: [bank]", ", scopes: [bank]}"),
	} {
		loaded := loadForBank(t, directory(t, map[string]string{"p.yaml": text}))
		require.True(t, hasBrokenPolicy(loaded), "%s: %v", name, loaded.Mistakes)
		assert.Empty(t, Select[*WorkflowAccessPolicy](loaded.Resources), name)
		assert.Positive(t, loaded.Mistakes[0].Line, name)
	}

	dir := t.TempDir()
	if err := os.Symlink("missing", filepath.Join(dir, "p.yaml")); err == nil {
		assert.True(t, hasBrokenPolicy(loadForBank(t, dir)), "a file that cannot be opened")
	}
}

func TestAPolicyWithScopesInItsSpecAllowsNothing(t *testing.T) {
	text := strings.Replace(bankPolicy, "scopes: [bank]\nspec:", "spec:\n  scopes: [mail]", 1)
	policies := Select[*WorkflowAccessPolicy](loadForBank(t, directory(t, map[string]string{"p.yaml": text})).Resources)
	require.Len(t, policies, 1)
	assert.Empty(t, policies[0].Access.Rules)
}

func TestBrokenDocumentsOfOtherKindsAreNoPolicies(t *testing.T) {
	ofMail := strings.ReplaceAll(bankPolicy, "bank", "mail")
	for name, text := range map[string]string{
		"component":               store("a", "") + "  metadata: [\n",
		"comment":                 "# callers: see the WorkflowAccessPolicy\n" + store("a", "") + "  metadata: [\n",
		"code page":               "# f\xfcr die Bank\n" + store("a", ""),
		"misspelled kind":         strings.Replace(store("a", ""), "Component", "Componet", 1),
		"beside another's policy": ofMail + "---\n" + store("a", "") + "  metadata: [\n",
		"another app's policy":    strings.Replace(ofMail, "{name: mail}", "{}", 1),
		"definition of the kind":  "{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, spec: {names: {kind: WorkflowAccessPolicy}}}",
		"rules of another group":  "{apiVersion: example.com/v1, kind: Firewall, spec: {rules: [{callers: [a]}]}}",
	} {
		assert.False(t, hasBrokenPolicy(loadForBank(t, directory(t, map[string]string{"a.yaml": text}))), name)
	}
}

func TestAReloadKeepsABrokenPolicyWithoutItsRules(t *testing.T) {
	dir := directory(t, map[string]string{"p.yaml": bankPolicy})
	old := loadForBank(t, dir)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "p.yaml"), []byte("a: ["), 0o600))
	policies := Select[*WorkflowAccessPolicy](loadForBank(t, dir).KeepOld(old).Resources)
	require.Len(t, policies, 1)
	assert.Empty(t, policies[0].Access.Rules)
}

func TestAProjectHasThePoliciesOfAllNamespaces(t *testing.T) {
	policy := strings.Replace(bankPolicy, "name: bank", "name: bank, namespace: default", 1)
	dir := directory(t, map[string]string{"p.yaml": policy, "s.yaml": store("a", "  namespace: default\n")})
	for inProject, want := range map[bool][]string{true: {"bank"}, false: nil} {
		loaded, err := LoadFolders([]string{dir}, Filter{AppID: "bank", Namespace: "shop-3fa91c", PoliciesOfAllNamespaces: inProject})
		require.NoError(t, err)
		assert.Equal(t, want, names(loaded))
	}
}
