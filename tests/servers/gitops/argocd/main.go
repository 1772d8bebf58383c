// Argo CD's application controller and repo server, without its other commands. The program's name chooses, as in its image.
package main

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"

	controller "github.com/argoproj/argo-cd/v3/cmd/argocd-application-controller/commands"
	repositories "github.com/argoproj/argo-cd/v3/cmd/argocd-repo-server/commands"
	"github.com/sirupsen/logrus"
)

// The controller serves metrics on every interface, and has no flag against it. With this hook,
// `--metrics-port=-1` ends only the goroutine that would listen.
type withoutMetrics struct{}

func (withoutMetrics) Levels() []logrus.Level { return []logrus.Level{logrus.FatalLevel} }

func (withoutMetrics) Fire(entry *logrus.Entry) error {
	if strings.Contains(entry.Message, "address -1: invalid port") {
		runtime.Goexit()
	}
	return nil
}

func main() {
	logrus.AddHook(withoutMetrics{})
	command := controller.NewCommand
	if filepath.Base(os.Args[0]) == "argocd-repo-server" {
		command = repositories.NewCommand
	}
	if command().Execute() != nil {
		os.Exit(1)
	}
}
