package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/configs"
	"drover/internal/errs"
	"drover/views"
	"drover/views/notify"
)

var pageNotify = page{
	use: "notify", short: "send the cluster's events to a command or a webhook",
	long: `Watches the cluster until ctrl-C, and hands each event to --command or --webhook. Without either it prints them. A failed delivery is tried again. A viewer's key is enough.

The types of events are ` + strings.Join(notify.Types, ", ") + `.

A command gets the event as JSON on standard input, and in EVENT_ID, EVENT_TYPE, EVENT_CLUSTER, EVENT_SUBJECT, EVENT_SEVERITY, EVENT_CODE, EVENT_TEXT and EVENT_COMMAND. A webhook gets the JSON in a POST, signed by the Standard Webhooks scheme. Each attempt has 30 seconds.

Other users can read --webhook with ps. If the address is a secret, give it with --webhook-file or in DROVER_WEBHOOK. The notifier waits as long as a webhook's Retry-After says, up to an hour, and exits with 3 if it answers 410 Gone.`,
	example: `drover notify --only problem,plan --state notify.json --command 'cat >> events.json'
drover notify --test --command 'printf "%s\n" "$EVENT_TEXT"'`,
	exits: exits{errs.NotFound: "the webhook is gone"},
}

type eventView notify.Event

func (e eventView) WriteText(w io.Writer) {
	fmt.Fprintf(w, "%s  %-21s  %s\n", render.Clock(e.Time), e.Type, render.OneLine(e.Text))
	if e.Command != "" {
		fmt.Fprintf(w, "  → %s\n", render.OneLine(e.Command))
	}
}

// receiverFlags say where events go.
type receiverFlags struct{ command, webhook, webhookFile, secretFile string }

// webhookVariable has the webhook's address if no flag names a receiver.
const webhookVariable = "DROVER_WEBHOOK"

func (a *app) cmdNotify() *cobra.Command {
	var to receiverFlags
	var o notify.Options
	var test bool
	cmd := a.command(pageNotify, func(cmd *cobra.Command, _ []string) (err error) {
		if err := o.Check(); err != nil {
			return err
		}
		if o.Deliver, err = a.receiver(cmd, to); err != nil {
			return err
		}
		if test {
			ctx, stop := interruptible(cmd.Context())
			defer stop()
			return o.Deliver(ctx, notify.TestEvent())
		}
		return a.watchCluster(cmd, func(ctx context.Context, c *views.Cluster, _ configs.Client) error {
			o.Snapshot, o.Log = c.Snapshot, a.watchLog()
			return notify.Run(ctx, o)
		})
	})
	flags := cmd.Flags()
	flags.StringVar(&to.command, "command", "", "shell command to run for each event")
	flags.StringVar(&to.webhook, "webhook", "", "URL to post each event to; needs --secret-file")
	flags.StringVar(&to.webhookFile, "webhook-file", "", "file with that URL, in place of --webhook")
	flags.StringVar(&to.secretFile, "secret-file", "", "file with the webhook's signing secret in base64")
	flags.StringSliceVar(&o.Only, "only", nil, "types of events to send, or their parts before the dot (default: all)")
	flags.StringVar(&o.StateFile, "state", "", "file that keeps what was sent and what is queued over a restart")
	configs.DurationVar(flags, &o.Every, "every", 5*time.Second, "how often to read the cluster, 1s to 10m")
	configs.DurationVar(flags, &o.RetryFor, "retry-for", 24*time.Hour, "how long to try to deliver an event")
	flags.BoolVar(&test, "test", false, "try once to deliver a test event, and exit")
	return cmd
}

// receiver returns the receiver that the flags name. An empty value is an error: it may be an unset shell variable.
func (a *app) receiver(cmd *cobra.Command, to receiverFlags) (notify.Receiver, error) {
	runs, inFlag, inFile := cmd.Flags().Changed("command"), cmd.Flags().Changed("webhook"), cmd.Flags().Changed("webhook-file")
	posts := inFlag || inFile
	if !runs && !posts {
		to.webhook = os.Getenv(webhookVariable)
		posts = to.webhook != ""
	}
	switch {
	case runs && posts, inFlag && inFile:
		return nil, badUse(cmd, "give one of --command, --webhook and --webhook-file; run one notifier for each receiver")
	case posts != (to.secretFile != ""):
		return nil, badUse(cmd, "a webhook (--webhook, --webhook-file or %s) and --secret-file need each other", webhookVariable)
	case runs && strings.TrimSpace(to.command) == "":
		return nil, badUse(cmd, "--command is empty")
	case runs:
		return notify.Command(to.command, a.err), nil
	case posts:
		secret, err := notify.ReadSecret(to.secretFile)
		if err == nil && inFile {
			to.webhook, err = notify.ReadAddress(to.webhookFile)
		}
		if err != nil {
			return nil, err
		}
		return notify.Webhook(to.webhook, secret)
	}
	return func(_ context.Context, e notify.Event) error { return a.Show(eventView(e)) }, nil
}
