// Command machine keeps a virtual machine up, and runs commands and tests in it. SOCKET is a path of your choice.
//
//	machine SOCKET up KERNEL [EXTRA...]    boots bookworm, trixie or trixie-arm64, and stays until SIGINT or SIGTERM
//	machine SOCKET run COMMAND...          runs a command; the machine's console shows its output meanwhile
//	machine SOCKET install PACKAGE...      builds programs of this module, and puts them where tests find them
//	machine SOCKET copy FILE PATH          copies a file into the machine
//	machine SOCKET test PACKAGE [FLAG...]  builds a package's tests and runs them, with flags such as -test.run
package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/rpc"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"drover/testenv/built"
	"drover/testenv/vm"
)

func main() {
	if len(os.Args) < 4 {
		fmt.Fprintln(os.Stderr, "usage: machine SOCKET up|run|install|copy|test ARGUMENT...; see go doc ./testenv/vm/machine")
		os.Exit(2)
	}
	var err error
	if socket, verb, args := os.Args[1], os.Args[2], os.Args[3:]; verb == "up" {
		err = up(socket, vm.Options{Kernel: vm.Kernel(args[0]), Megabytes: 3072, With: args[1:]})
	} else {
		err = use(socket, verb, args)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "machine:", err)
		os.Exit(1)
	}
}

func up(socket string, o vm.Options) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	m, err := vm.Start(ctx, os.Stderr, o)
	if err != nil {
		return err
	}
	defer m.Close()
	listener, err := net.Listen("unix", socket)
	if err != nil {
		return err
	}
	defer listener.Close()
	if err := rpc.Register(Machine{m}); err != nil {
		return err
	}
	fmt.Println("the machine is up; its console is", m.Console())
	go rpc.Accept(listener)
	<-ctx.Done()
	return nil
}

// Machine is what the socket serves.
type Machine struct{ m *vm.Machine }

// Arch returns the architecture.
func (s Machine) Arch(_ bool, arch *string) error { //nolint:unparam // net/rpc wants an error
	*arch = s.m.Arch()
	return nil
}

// Copy copies the first file to the second path.
func (s Machine) Copy(paths [2]string, _ *bool) error {
	return s.m.Install(context.Background(), paths[0], paths[1])
}

// Run runs a command.
func (s Machine) Run(argv []string, a *vm.Answer) (err error) { //nolint:unparam // net/rpc wants an error
	if a.Out, err = s.m.RunAloud(context.Background(), argv...); err != nil {
		a.Failed = err.Error()
	}
	return nil
}

func use(socket, verb string, args []string) error {
	c, err := rpc.Dial("unix", socket)
	if err != nil {
		return err
	}
	defer c.Close()
	var arch string
	if err := c.Call("Machine.Arch", true, &arch); err != nil {
		return err
	}
	ctx := context.Background()
	switch {
	case verb == "run":
		return run(c, args)
	case verb == "copy" && len(args) == 2:
		return copyIn(c, args[0], args[1])
	case verb == "install":
		for _, pkg := range args {
			program, err := built.ProgramFor(ctx, arch, pkg)
			if err == nil {
				err = copyIn(c, program, filepath.Join(vm.Programs, filepath.Base(pkg)))
			}
			if err != nil {
				return err
			}
		}
		return nil
	case verb == "test":
		tests, err := built.TestsFor(ctx, arch, args[0])
		if err != nil {
			return err
		}
		at := filepath.Join(vm.Programs, built.TestsName(args[0]))
		if err := copyIn(c, tests, at); err != nil {
			return err
		}
		return run(c, append([]string{"env", vm.InsideEnv + "=1", at, "-test.v"}, args[1:]...))
	}
	return fmt.Errorf("%s with %d arguments is no command", verb, len(args))
}

func copyIn(c *rpc.Client, file, at string) error {
	file, err := filepath.Abs(file)
	if err != nil {
		return err
	}
	return c.Call("Machine.Copy", [2]string{file, at}, new(bool))
}

func run(c *rpc.Client, argv []string) error {
	var a vm.Answer
	if err := c.Call("Machine.Run", argv, &a); err != nil {
		return err
	}
	fmt.Print(a.Out)
	if a.Failed != "" {
		return errors.New(a.Failed)
	}
	return nil
}
