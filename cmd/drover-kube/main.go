// Command drover-kube lets `kubectl drain` move pods live; see docs/kubernetes.md. Under the name kubectl-drover it is a
// plugin of kubectl.
//
// A pod moves in these steps. Neither the kubelet, containerd nor the API server takes part in the migration itself.
//
//  1. The webhook marks the pod and answers 429, so kubectl drain tries again every five seconds.
//  2. drover-kube creates the replacement: the same spec with the RuntimeClass drover and a readiness gate, and without
//     an owner. The scheduler places it, and its kubelet pulls images and mounts volumes as usual.
//  3. drover's runtime gives each container a placeholder, and ends init containers at once. The placeholder's
//     subreaper answers probes and hooks. A container can get a placeholder once, and starts no program until its pod
//     has arrived.
//  4. The old pod's containers are adopted, and move as a set. Their worker puts a directory in place of the pod's
//     etc-hosts, which makes the kubelet fail every start. While they are held, a process of its own answers the node's
//     connections to their probed ports.
//  5. When they pause, drover-kube marks the old pod as not ready, and a policy refuses the kubelet's changes of its
//     status. For a Job that begins before the copying. Once they run on the new node, it opens the gate.
//  6. When the record says DONE, it deletes the old pod, gives the replacement to the owner, and releases the
//     containers.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/crypto/ssh"
	"k8s.io/client-go/rest"

	"drover/client"
	"drover/cmd/drover-kube/internal/controller"
	"drover/cmd/drover-kube/internal/install"
	"drover/cmd/drover-kube/internal/pods"
	"drover/internal/errs"
	"drover/internal/protocol"
)

// release is the full version if the Makefile has built the program. A manifest of another one restarts the controllers.
var release = protocol.CurrentRelease

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

func run(ctx context.Context, args []string, out, errOut io.Writer) int {
	root := &cobra.Command{Use: "drover-kube", Short: "move the pods of Kubernetes live", Version: release, SilenceErrors: true, SilenceUsage: true}
	if filepath.Base(os.Args[0]) == "kubectl-drover" {
		root.Annotations = map[string]string{cobra.CommandDisplayNameAnnotation: "kubectl drover"}
	}
	root.AddCommand(migrateCommand(), doctorCommand(), manifestCommand(), chartCommand(), nodeCommand(), controllerCommand())
	ran := false
	root.PersistentPreRun = func(*cobra.Command, []string) { ran = true }
	root.SetArgs(args)
	root.SetOut(out)
	root.SetErr(errOut)
	cmd, err := root.ExecuteContextC(ctx)
	if err == nil {
		return 0
	}
	if !ran {
		err = errs.New(errs.Invalid, "%w", err).WithNext("see `%s --help`", cmd.CommandPath())
	}
	if asJSON, _ := cmd.Flags().GetBool("json"); asJSON { // other commands lack the flag
		_ = json.NewEncoder(out).Encode(map[string]string{"error": err.Error(), "next": errs.NextOf(err)}) // the exit code remains
		return errs.KindOf(err).ExitCode()
	}
	fmt.Fprintf(errOut, "%s: %v\n", root.DisplayName(), err)
	if next := errs.NextOf(err); next != "" {
		fmt.Fprintln(errOut, "  → "+next)
	}
	return errs.KindOf(err).ExitCode()
}

func nodeCommand() *cobra.Command {
	return &cobra.Command{
		Use: "node", Short: "set this node up to take pods", Args: cobra.NoArgs,
		Long: "Adds the runtime \"drover\" to /etc/containerd/config.toml, and restarts containerd if it was not there. Pods keep running.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			drover, err := exec.LookPath("drover")
			if err != nil || os.Geteuid() != 0 {
				return errs.New(errs.Refused, "this needs root, and drover in the PATH").WithNext("install drover's package, and repeat the command with sudo")
			}
			changed, err := install.Node(cmd.Context(), drover)
			if err == nil {
				cmd.Println(map[bool]string{true: "containerd has the runtime drover now", false: "containerd has the runtime drover already"}[changed])
			}
			return err
		},
	}
}

func manifestCommand() *cobra.Command {
	o := install.Options{Version: release}
	var config, key string
	tuning := new(controller.Controller)
	cmd := &cobra.Command{
		Use: "manifest --key FILE", Short: "print what kubectl apply installs", Args: cobra.NoArgs,
		Long:    "Prints drover-kube's objects. They contain the key, and the coordinators of your client configuration.",
		Example: "  drover-kube manifest --key kube.key | kubectl apply -f -\n  drover-kube manifest --uninstall | kubectl delete --ignore-not-found -f -",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.Uninstall {
				return install.Manifest(cmd.OutOrStdout(), o)
			}
			if o.Image == "" || !filepath.IsAbs(o.Program) {
				return errs.New(errs.Invalid, "--image must name an image, and --program must be an absolute path")
			}
			text, unread := readKey(key)
			cfg, err := client.LoadConfig(config, nil)
			if err := cmp.Or(checkTuning(tuning), unread, err); err != nil {
				return err
			}
			o.Parallel, o.CertificateLife = tuning.Parallel, tuning.CertificateLife
			o.Coordinators, o.Authority, o.Key = cfg.Coordinators, cfg.Authority, string(text)
			return install.Manifest(cmd.OutOrStdout(), o)
		},
	}
	own, _ := os.Executable() // else the flag is needed
	f := cmd.Flags()
	f.StringVar(&key, "key", "", "private SSH key that has the role pods in drover")
	f.StringVar(&config, "config", "", "drover's client configuration (default: that of the drover command)")
	f.StringVar(&o.Program, "program", own, "where the nodes have drover-kube")
	f.StringVar(&o.Image, "image", "registry.k8s.io/pause:3.10", "any image that the nodes can pull; nothing of it runs")
	f.StringToStringVar(&o.Nodes, "nodes", map[string]string{"kubernetes.io/os": "linux"}, "labels of the nodes that run drover-kube")
	addTuning(cmd, tuning)
	f.BoolVar(&o.Uninstall, "uninstall", false, "print what kubectl delete may remove")
	return cmd
}

func chartCommand() *cobra.Command {
	return &cobra.Command{
		Use: "chart FILE", Short: "write the Helm chart", Args: cobra.ExactArgs(1),
		Long:    "Writes a packaged Helm chart that has the objects of the manifest. It contains no key and no settings of yours.",
		Example: "  drover-kube chart drover-kube.tgz\n  helm show values drover-kube.tgz",
		RunE: func(_ *cobra.Command, args []string) error {
			archive, err := install.Chart(release)
			if err != nil {
				return err
			}
			if err := os.WriteFile(args[0], archive, 0o644); err != nil {
				return errs.New(errs.Failed, "write the chart: %w", err).WithNext("name a file that you may write, such as drover-kube.tgz")
			}
			return nil
		},
	}
}

func controllerCommand() *cobra.Command {
	c := controller.Controller{Namespace: "drover-system", Listen: ":8443"}
	var config string
	cmd := &cobra.Command{
		Use: "controller", Short: "answer evictions and move pods; the manifest runs this", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := checkTuning(&c); err != nil {
				return err
			}
			kube, err := rest.InClusterConfig()
			if err != nil {
				return errs.New(errs.Invalid, "this runs only in a pod: %w", err).WithNext("see `drover-kube manifest --help`")
			}
			if c.Kube, err = controller.NewKubeClient(kube); err != nil {
				return err
			}
			cfg, err := client.LoadConfig(config, nil)
			if err != nil {
				return err
			}
			if c.Drover, err = client.Open(cfg); err != nil {
				return err
			}
			defer c.Drover.Close()
			if c.Name, err = os.Hostname(); err != nil {
				return err
			}
			c.Log = slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil))
			return runWithMetrics(cmd.Context(), &c)
		},
	}
	cmd.Flags().StringVar(&config, "config", "", "drover's client configuration")
	addTuning(cmd, &c)
	return cmd
}

// runWithMetrics runs a controller, and serves its metrics at the port that the chart names.
func runWithMetrics(ctx context.Context, c *controller.Controller) error {
	c.Metrics = controller.NewMetrics(pods.Reasons)
	s := &http.Server{Addr: ":8080", Handler: c.Metrics.Handler(), ReadTimeout: 10 * time.Second, WriteTimeout: 10 * time.Second, MaxHeaderBytes: 64 << 10}
	defer s.Close()
	go func() {
		if err := errs.Except(s.ListenAndServe(), http.ErrServerClosed); err != nil {
			c.Log.Warn("cannot serve metrics; pods move all the same", "error", err)
		}
	}()
	return c.Run(ctx)
}

// addTuning adds the flags that the manifest passes on to the controller.
func addTuning(cmd *cobra.Command, c *controller.Controller) {
	cmd.Flags().IntVar(&c.Parallel, "parallel", 4, "how many pods move at once")
	cmd.Flags().DurationVar(&c.CertificateLife, "certificate-life", 90*24*time.Hour, "how long a certificate of the webhook is valid")
}

func checkTuning(c *controller.Controller) error {
	if c.Parallel < 1 || c.CertificateLife < time.Minute {
		return errs.New(errs.Invalid, "--parallel must be at least 1, and --certificate-life at least 1m")
	}
	return nil
}

// readKey returns the file of a private key.
func readKey(file string) ([]byte, error) {
	const create = "make one with ssh-keygen, and register its public half: drover operator set NAME --role pods --key FILE"
	if file == "" {
		return nil, errs.New(errs.Invalid, "--key must name a private SSH key that drover knows").WithNext(create)
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, errs.New(errs.Invalid, "read the key: %w", err).WithNext(create)
	}
	if _, err := ssh.ParsePrivateKey(text); err != nil {
		return nil, errs.New(errs.Invalid, "%s is no private SSH key without a passphrase: %w", file, err).WithNext("name the file without .pub")
	}
	return text, nil
}
