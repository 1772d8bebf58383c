// Velero's own commands for use inside a cluster, without its command line for people.
// The latter needs k8s.io/cli-runtime, whose required version the tests' module proxy does not serve.
package main

import (
	"encoding/json"
	"os"

	"github.com/spf13/cobra"
	"github.com/vmware-tanzu/velero/pkg/client"
	"github.com/vmware-tanzu/velero/pkg/cmd"
	"github.com/vmware-tanzu/velero/pkg/cmd/cli/nodeagent"
	"github.com/vmware-tanzu/velero/pkg/cmd/cli/podvolume"
	"github.com/vmware-tanzu/velero/pkg/cmd/cli/repomantenance"
	"github.com/vmware-tanzu/velero/pkg/cmd/server"
	"github.com/vmware-tanzu/velero/pkg/cmd/server/plugin"
	"github.com/vmware-tanzu/velero/pkg/install"
)

// printObjects stands in for `velero install --dry-run -o json`. It reads install.VeleroOptions as JSON.
func printObjects(*cobra.Command, []string) error {
	var options install.VeleroOptions
	if err := json.NewDecoder(os.Stdin).Decode(&options); err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(install.AllResources(&options))
}

func main() {
	root := &cobra.Command{Use: "velero"}
	factory := client.NewFactory("velero", client.VeleroConfig{})
	factory.BindFlags(root.PersistentFlags())
	root.PersistentFlags().String("features", "", "Accepted because Velero's objects pass it; ignored.")
	root.AddCommand(
		server.NewCommand(factory),
		plugin.NewCommand(factory),
		nodeagent.NewCommand(factory),
		podvolume.NewCommand(factory),
		repomantenance.NewCommand(factory),
		&cobra.Command{Use: "objects", RunE: printObjects},
	)
	cmd.CheckError(root.Execute())
}
