package dockerfile

import (
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// shells are in every base image.
var shells = []string{"sh", "bash"}

// declares reports whether the manifests in a directory name a package.
func (l language) declares(dir, name string) bool {
	return regexp.MustCompile(`(?im)(^|[\s"'])` + regexp.QuoteMeta(strings.ToValidUTF8(name, "")) + `($|[^\w-])`).MatchString(textOf(dir, l.manifests...))
}

// provides reports whether a draft has the program of a command. It lacks one such as make, which only the laptop has.
func (l language) provides(dir, program string) bool {
	isOfProject := strings.Contains(program, "/") && !path.IsAbs(program)
	isOfImage := l.programs.MatchString(path.Base(program)) || slices.Contains(shells, path.Base(program))
	if isOfProject || isOfImage {
		return true
	}
	return l.install != "" && l.declares(dir, program)
}

// addProgram installs a program that the laptop has globally, so that the project does not declare it.
func (s *steps) addProgram(l language, dir, program string) {
	if slices.Contains(l.packages, program) && !l.declares(dir, program) {
		s.build = append(s.build, l.install+" "+program)
	}
}

// linkEnvironment lets a command such as "venv/bin/python" find the image's virtual environment.
func (s *steps) linkEnvironment(app App) {
	bin := path.Dir(app.Command[0])
	own := filepath.Join(app.Dir, path.Dir(bin))
	isInProject := path.Base(bin) == "bin" && !path.IsAbs(bin) && Contains(s.context, own) && !Contains(own, app.Dir)
	if isInProject && own != filepath.Join(s.context, ".venv") {
		link := argument(s.context, own)
		s.build = append(s.build, "cd /app", "rm -rf "+link, "ln -s /app/.venv "+link)
	}
}
