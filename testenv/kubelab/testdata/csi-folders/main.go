// Command csi-folders is a CSI plugin for tests. Each volume is a folder on the node that has created it. The plugin serves
// the kubelet and a csi-provisioner on the same node, and has no state besides the folders.
package main

import (
	"context"
	"errors"
	"log"
	"net"
	"os"
	"path/filepath"
	"syscall"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	registration "k8s.io/kubelet/pkg/apis/pluginregistration/v1"
)

const (
	name    = "folders.csi.test"
	socket  = "/var/lib/kubelet/plugins_registry/folders.sock"
	volumes = "/disk/csi"
)

type plugin struct {
	csi.UnimplementedIdentityServer
	csi.UnimplementedControllerServer
	csi.UnimplementedNodeServer
	registration.UnimplementedRegistrationServer
	node string
}

func main() {
	node, err := os.Hostname()
	if err := errors.Join(err, os.MkdirAll(filepath.Dir(socket), 0o750), os.RemoveAll(socket)); err != nil {
		log.Fatal(err)
	}
	listener, err := net.Listen("unix", socket)
	if err != nil {
		log.Fatal(err)
	}
	p, server := plugin{node: node}, grpc.NewServer()
	csi.RegisterIdentityServer(server, p)
	csi.RegisterControllerServer(server, p)
	csi.RegisterNodeServer(server, p)
	registration.RegisterRegistrationServer(server, p)
	log.Fatal(server.Serve(listener))
}

func folder(volume string) string { return filepath.Join(volumes, "volume-"+filepath.Base(volume)) }

func (p plugin) topology() *csi.Topology {
	return &csi.Topology{Segments: map[string]string{name + "/node": p.node}}
}

func (p plugin) CreateVolume(_ context.Context, r *csi.CreateVolumeRequest) (*csi.CreateVolumeResponse, error) {
	if r.VolumeContentSource != nil {
		return nil, errors.New("only empty volumes can be created")
	}
	v := &csi.Volume{VolumeId: r.Name, CapacityBytes: r.CapacityRange.GetRequiredBytes(), AccessibleTopology: []*csi.Topology{p.topology()}}
	// A new ext4 has lost+found too.
	return &csi.CreateVolumeResponse{Volume: v}, errors.Join(os.MkdirAll(folder(r.Name), 0o755), os.MkdirAll(folder(r.Name)+"/lost+found", 0o700))
}

func (plugin) DeleteVolume(_ context.Context, r *csi.DeleteVolumeRequest) (*csi.DeleteVolumeResponse, error) {
	return &csi.DeleteVolumeResponse{}, os.RemoveAll(folder(r.VolumeId))
}

func (plugin) NodePublishVolume(_ context.Context, r *csi.NodePublishVolumeRequest) (*csi.NodePublishVolumeResponse, error) {
	source, err := os.Stat(folder(r.VolumeId))
	if err := errors.Join(err, os.MkdirAll(r.TargetPath, 0o750)); err != nil {
		return nil, err
	}
	target, err := os.Stat(r.TargetPath)
	if err == nil && !os.SameFile(source, target) {
		err = syscall.Mount(folder(r.VolumeId), r.TargetPath, "", syscall.MS_BIND, "")
	}
	if err == nil && r.Readonly {
		err = syscall.Mount("", r.TargetPath, "", syscall.MS_BIND|syscall.MS_REMOUNT|syscall.MS_RDONLY, "")
	}
	return &csi.NodePublishVolumeResponse{}, err
}

func (plugin) NodeUnpublishVolume(_ context.Context, r *csi.NodeUnpublishVolumeRequest) (*csi.NodeUnpublishVolumeResponse, error) {
	err := syscall.Unmount(r.TargetPath, 0)
	if err == nil || errors.Is(err, syscall.EINVAL) { // EINVAL: it is not mounted
		err = os.Remove(r.TargetPath)
	}
	if errors.Is(err, os.ErrNotExist) {
		err = nil
	}
	return &csi.NodeUnpublishVolumeResponse{}, err
}

func (p plugin) NodeGetInfo(context.Context, *csi.NodeGetInfoRequest) (*csi.NodeGetInfoResponse, error) {
	return &csi.NodeGetInfoResponse{NodeId: p.node, AccessibleTopology: p.topology()}, nil
}

func (plugin) NodeGetCapabilities(context.Context, *csi.NodeGetCapabilitiesRequest) (*csi.NodeGetCapabilitiesResponse, error) {
	return &csi.NodeGetCapabilitiesResponse{}, nil
}

func (plugin) ControllerGetCapabilities(context.Context, *csi.ControllerGetCapabilitiesRequest) (*csi.ControllerGetCapabilitiesResponse, error) {
	creates := &csi.ControllerServiceCapability_Rpc{Rpc: &csi.ControllerServiceCapability_RPC{Type: csi.ControllerServiceCapability_RPC_CREATE_DELETE_VOLUME}}
	return &csi.ControllerGetCapabilitiesResponse{Capabilities: []*csi.ControllerServiceCapability{{Type: creates}}}, nil
}

func (plugin) GetPluginCapabilities(context.Context, *csi.GetPluginCapabilitiesRequest) (*csi.GetPluginCapabilitiesResponse, error) {
	has := func(service csi.PluginCapability_Service_Type) *csi.PluginCapability {
		return &csi.PluginCapability{Type: &csi.PluginCapability_Service_{Service: &csi.PluginCapability_Service{Type: service}}}
	}
	return &csi.GetPluginCapabilitiesResponse{Capabilities: []*csi.PluginCapability{
		has(csi.PluginCapability_Service_CONTROLLER_SERVICE), has(csi.PluginCapability_Service_VOLUME_ACCESSIBILITY_CONSTRAINTS),
	}}, nil
}

func (plugin) GetPluginInfo(context.Context, *csi.GetPluginInfoRequest) (*csi.GetPluginInfoResponse, error) {
	return &csi.GetPluginInfoResponse{Name: name, VendorVersion: "1"}, nil
}

func (plugin) Probe(context.Context, *csi.ProbeRequest) (*csi.ProbeResponse, error) {
	return &csi.ProbeResponse{}, nil
}

func (plugin) GetInfo(context.Context, *registration.InfoRequest) (*registration.PluginInfo, error) {
	return &registration.PluginInfo{Type: registration.CSIPlugin, Name: name, SupportedVersions: []string{"1.0.0"}}, nil
}

func (plugin) NotifyRegistrationStatus(_ context.Context, s *registration.RegistrationStatus) (*registration.RegistrationStatusResponse, error) {
	if !s.PluginRegistered {
		log.Fatal(s.Error) // its unit starts it again
	}
	return &registration.RegistrationStatusResponse{}, nil
}
