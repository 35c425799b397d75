package mapping

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/dockerfile"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// settingsFiles are the patterns of those that ASP.NET Core, Spring and Quarkus read in every environment.
var settingsFiles = []string{"appsettings.json", "src/main/resources/application.properties", "src/main/resources/application.y*ml"}

// withoutEffect matches a comment, a setting of another profile of Quarkus, and one about the app's callers.
var withoutEffect = regexp.MustCompile(`(?i)^\s*(#|//|%)|origin|cors|allowedhosts`)

// checkSettingsFiles names what an app's own files of settings expect of this machine. Its messages have no value, which
// may be a secret.
func (p *Project) checkSettingsFiles(app runfile.App, b Build) {
	dir := codeDir(app)
	for _, pattern := range settingsFiles {
		for _, file := range dockerfile.Glob(dir, pattern) {
			if line := lineWithLocalServer(app, file); line > 0 {
				p.warn("%s:%d names this machine, where the deployed app finds only itself and its sidecar. If it is a server's address, override the setting with --set apps.%s.env.NAME=VALUE",
					file, line, app.AppID)
			}
		}
	}
	hasOtherSource := len(app.FileVariables) > 0 || p.givenTo(app).EnvSecret != nil
	if file := p.excludedVariables(app, b); file != "" && !hasOtherSource {
		p.warn("The image of %s lacks %s. If the app reads that file, name it in envFile, and add --upload-secrets", app.AppID, file)
	}
}

// lineWithLocalServer returns the number of the first line with the address of another program on this machine, or 0.
func lineWithLocalServer(app runfile.App, file string) int {
	text, _ := textfile.Read(file) // the app reports a file that it cannot read
	for i, line := range strings.Split(string(text), "\n") {
		translated, foreign := translate(app, line)
		// Nothing translates a file, so the app would miss a sidecar whose port changes.
		missesSidecar := translated != line && !strings.Contains(line, ":3500") && !strings.Contains(line, ":50001")
		hasServer := slices.ContainsFunc(foreign, func(a address) bool { return a.isHost })
		if (hasServer || missesSidecar) && !withoutEffect.MatchString(line) {
			return i + 1
		}
	}
	return 0
}

// excludedVariables returns the path of the app's .env if its image does not get that file, or "".
func (p *Project) excludedVariables(app runfile.App, b Build) string {
	ignoreFile := filepath.Join(b.Context, dockerfile.IgnoreName)
	ignore, err := dockerfile.ReadIgnore(ignoreFile, p.addedTo(ignoreFile))
	if err != nil { // checkContext reports it.
		return ""
	}
	for _, dir := range dockerfile.Upward(codeDir(app), b.Context) {
		file := dockerfile.In(dir, ".env")
		if file != "" && ignore.Excludes(dockerfile.Below(b.Context, file)) {
			return file
		}
	}
	return ""
}
