package notify

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"
	"unicode"

	"drover/internal/errs"
)

const (
	deliverWithin = 30 * time.Second
	minSecret     = 24 // bytes
	maxSecretFile = 1024
	maxAddress    = 8 << 10
	maxRetryAfter = time.Hour
)

// Receiver makes one attempt to deliver an event.
type Receiver func(context.Context, Event) error

// Command returns a receiver that runs a shell command, with the event as JSON on its standard input and in its
// environment. No part of an event becomes part of the command.
func Command(script string, output io.Writer) Receiver {
	return func(ctx context.Context, e Event) error {
		body, err := json.Marshal(e)
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, deliverWithin)
		defer cancel()
		cmd := exec.CommandContext(ctx, "/bin/sh", "-c", script)
		cmd.Stdin, cmd.Stdout, cmd.Stderr = bytes.NewReader(append(body, '\n')), output, output
		cmd.Env = os.Environ()
		// The names do not begin with DROVER_: a drover that the command runs would read those as its configuration.
		for name, value := range map[string]string{
			"ID": e.ID, "TYPE": e.Type, "CLUSTER": e.Cluster, "SUBJECT": e.Subject.String(),
			"SEVERITY": string(e.Severity), "CODE": e.Code, "TEXT": e.Text, "COMMAND": e.Command,
		} {
			cmd.Env = append(cmd.Env, "EVENT_"+name+"="+strings.Map(controlToSpace, value))
		}
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
		cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
		switch err := cmd.Run(); {
		case err == nil:
			return nil
		case errors.Is(ctx.Err(), context.DeadlineExceeded):
			return errs.New(errs.Timeout, "the command did not end within %s and was killed", deliverWithin)
		default:
			return errs.New(errs.Failed, "the command failed: %w", err)
		}
	}
}

// controlToSpace keeps a value on one line, so that it is safe as the subject of a mail.
func controlToSpace(r rune) rune {
	if unicode.IsControl(r) {
		return ' '
	}
	return r
}

// Webhook returns a receiver that posts events, signed as the Standard Webhooks specification says. Its errors name
// only the address's host, because the rest may be a secret. An event's text is posted as chatText returns it, and
// unchanged as plain_text.
func Webhook(address string, secret []byte) (Receiver, error) {
	u, err := url.Parse(address)
	if err != nil || u.Hostname() == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, errs.New(errs.Invalid, "the webhook's address is not an http:// or https:// URL")
	}
	client := &http.Client{
		Timeout:       deliverWithin,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return func(ctx context.Context, e Event) error {
		body, err := json.Marshal(forChat(e))
		if err != nil {
			return err
		}
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, address, bytes.NewReader(body))
		if err != nil {
			return err
		}
		now := strconv.FormatInt(time.Now().Unix(), 10)
		req.Header = http.Header{
			"Content-Type": {"application/json"}, "User-Agent": {"drover"},
			"Webhook-Id": {e.ID}, "Webhook-Timestamp": {now}, "Webhook-Signature": {sign(secret, e.ID, now, body)},
		}
		resp, err := client.Do(req)
		if err != nil {
			return errs.New(errs.Unavailable, "post to the webhook at %s: %w", u.Host, errors.Unwrap(err))
		}
		defer resp.Body.Close()
		if resp.StatusCode/100 == 2 {
			return nil
		}
		return rejection{
			errs.New(errs.Failed, "the webhook at %s answered %d %s", u.Host, resp.StatusCode, http.StatusText(resp.StatusCode)),
			resp.StatusCode == http.StatusGone, retryAfter(resp.Header.Get("Retry-After"), time.Now()),
		}
	}, nil
}

// rejection is a receiver's error that also says when to try again.
type rejection struct {
	error
	gone  bool          // never
	after time.Duration // not before; 0 if the receiver did not say
}

func (r rejection) Unwrap() error { return r.error }

// retryAfter returns the delay that a Retry-After header asks for, in seconds or as a date. It is at most maxRetryAfter.
func retryAfter(header string, now time.Time) time.Duration {
	if seconds, err := strconv.ParseUint(header, 10, 64); err == nil {
		return time.Duration(min(seconds, uint64(maxRetryAfter/time.Second))) * time.Second
	}
	if at, err := http.ParseTime(header); err == nil {
		return min(max(at.Sub(now), 0), maxRetryAfter)
	}
	return 0
}

func sign(secret []byte, id, timestamp string, body []byte) string {
	mac := hmac.New(sha256.New, secret)
	fmt.Fprintf(mac, "%s.%s.%s", id, timestamp, body)
	return "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
}

// ReadSecret reads a webhook's secret from a file: base64, with or without the prefix whsec_.
func ReadSecret(file string) ([]byte, error) {
	const next = "make one: (umask 077; head -c 32 /dev/urandom | base64 > FILE)"
	f, err := os.Open(file)
	if err != nil {
		return nil, errs.New(errs.Invalid, "--secret-file: %w", err).WithNext(next)
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxSecretFile+1))
	if err != nil {
		return nil, errs.New(errs.Invalid, "--secret-file: %w", err).WithNext(next)
	}
	secret, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(strings.TrimSpace(string(text)), "whsec_"))
	if err != nil || len(secret) < minSecret || len(text) > maxSecretFile {
		return nil, errs.New(errs.Invalid, "%s does not hold a secret of at least %d bytes in base64", file, minSecret).WithNext(next)
	}
	return secret, nil
}

// ReadAddress reads a webhook's address from a file. Its errors do not quote the file's contents.
func ReadAddress(file string) (string, error) {
	f, err := os.Open(file)
	if err != nil {
		return "", errs.New(errs.Invalid, "--webhook-file: %w", err)
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxAddress+1))
	if err != nil {
		return "", errs.New(errs.Invalid, "--webhook-file: %w", err)
	}
	words := strings.Fields(strings.TrimPrefix(string(text), "\ufeff"))
	if len(words) != 1 || len(text) > maxAddress {
		return "", errs.New(errs.Invalid, "%s does not hold one address", file).
			WithNext("put the webhook's URL into it, and nothing else")
	}
	return words[0], nil
}
