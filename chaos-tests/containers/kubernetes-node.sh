# shellcheck shell=bash
# A Kubernetes cluster of one machine inside the sandbox, with kube-proxy, CoreDNS and local volumes.
# The machine is 10.77.0.1, Services are in 10.78.0.0/24, and pods in 10.79.0.0/24. Nothing enforces network policies.

VOLUMES=80
# The first ones have the class `remote`, and are file systems of their own.
REMOTE_VOLUMES=25

start_kubernetes() {
    local token number class
    hostname machine
    ip link add machine type bridge
    ip address add 10.77.0.1/24 dev machine
    ip link set machine up
    ip route add 10.78.0.0/24 dev machine
    hide /var/lib /var/log /usr/libexec
    printf 'nameserver 10.77.0.1\nsearch warifu-trial.svc.cluster.local\n' >resolv.conf
    mount --bind resolv.conf /etc/resolv.conf

    openssl genrsa -out accounts.key 2048 2>/dev/null
    token="$(openssl rand -hex 16)"
    echo "$token,admin,1,system:masters" >tokens.csv
    daemon etcd --data-dir /run/etcd
    daemon kube-apiserver --etcd-servers=http://127.0.0.1:2379 --cert-dir=pki --advertise-address=10.77.0.1 \
        --token-auth-file=tokens.csv --authorization-mode=RBAC --service-account-key-file=accounts.key \
        --service-account-signing-key-file=accounts.key --service-account-issuer=https://machine \
        --service-cluster-ip-range=10.78.0.0/24 --kubelet-preferred-address-types=InternalIP --profiling=false
    export KUBECONFIG="$PWD/kubeconfig" KUBECACHEDIR="$PWD/cache" HELM_CACHE_HOME="$PWD/cache"
    install -m 600 /dev/stdin kubeconfig <<END
current-context: test
contexts: [{ name: test, context: { cluster: test, user: admin } }]
clusters: [{ name: test, cluster: { server: "https://127.0.0.1:6443", certificate-authority: pki/apiserver.crt, tls-server-name: kubernetes } }]
users: [{ name: admin, user: { token: "$token" } }]
END
    eventually kubectl get --raw /readyz

    daemon kube-controller-manager --kubeconfig=kubeconfig --leader-elect=false --secure-port=0 \
        --service-account-private-key-file=accounts.key --root-ca-file=pki/apiserver.crt
    daemon kube-scheduler --kubeconfig=kubeconfig --leader-elect=false --secure-port=0
    # The zeros leave the machine's connection tracking as it is.
    daemon kube-proxy --kubeconfig=kubeconfig --proxy-mode=nftables --oom-score-adj=0 --conntrack-max-per-core=0 \
        --conntrack-tcp-timeout-established=0 --conntrack-tcp-timeout-close-wait=0
    printf '.:53 {\n bind 10.77.0.1\n kubernetes cluster.local {\n kubeconfig kubeconfig test\n }\n}\n' >Corefile
    daemon coredns
    mkdir -p cni
    cat >cni/pods.conflist <<END
{ "cniVersion": "1.0.0", "name": "pods", "plugins": [{ "type": "bridge", "bridge": "pods", "isDefaultGateway": true,
  "ipam": { "type": "host-local", "subnet": "10.79.0.0/24" } }] }
END
    cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
protectKernelDefaults: true
failSwapOn: false
cgroupsPerQOS: false
enforceNodeAllocatable: []
makeIPTablesUtilChains: false
oomScoreAdj: 0
resolvConf: ""
clusterDNS: [10.77.0.1]
clusterDomain: cluster.local
evictionHard: {}
imageGCHighThresholdPercent: 100
crashLoopBackOff: { maxContainerRestartPeriod: 10s }
featureGates: { KubeletCrashLoopBackOffMax: true }
authentication: { anonymous: { enabled: true }, webhook: { enabled: false } }
authorization: { mode: AlwaysAllow }
END
    weigh_cgroup k8s.io
    daemon kubelet --config kubelet.yaml --kubeconfig kubeconfig --node-ip 10.77.0.1

    # The kubelet applies fsGroup to `local` volumes, as it does to a cloud's disks.
    for number in $(seq "$VOLUMES"); do
        class=""
        if [ "$number" -le "$REMOTE_VOLUMES" ]; then
            class=remote
            mount --mkdir -t tmpfs -o mode=755 tmpfs "volumes/$number"
        fi
        mkdir -p "volumes/$number/lost+found"
        cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: { name: volume-$number }
spec:
  accessModes: [ReadWriteOnce]
  storageClassName: "$class"
  capacity: { storage: 20Gi }
  local: { path: "$PWD/volumes/$number" }
  nodeAffinity:
    required: { nodeSelectorTerms: [{ matchExpressions: [{ key: kubernetes.io/hostname, operator: Exists }] }] }
END
    done | kubectl create --filename - >/dev/null
    eventually kubectl wait node/machine --for condition=Ready
}
