{{- with .Values }}
{{- $names := list }}{{ range .controllers }}{{ $names = append $names .name }}{{ end }}
{{- if eq (len $names) 2 }}{{ fail "controllers: two survive the loss of neither; name one or three" }}{{ end }}
{{- if ne (len $names) (len (uniq $names)) }}{{ fail "controllers: two have the same name" }}{{ end }}
{{- /* A vantage that becomes a controller keeps reporting to the current controllers until its Service has an address. */}}
{{- if not (and .servicesOnly .controller.enabled .vantage.enabled) }}
{{- if and .controller.enabled (not (has .cluster $names)) }}{{ fail "controller.enabled needs an entry of `controllers` with the name of `cluster`" }}{{ end }}
{{- if and .controller.enabled (eq (len $names) 3) (not .etcd.enabled) }}{{ fail "three controllers need etcd.enabled: each would lead with a store of its own" }}{{ end }}
{{- if and .etcd.enabled (or (ne (len $names) 3) (not (has .cluster $names))) }}{{ fail "etcd.enabled needs three `controllers`, one with the name of `cluster`" }}{{ end }}
{{- if and .controller.enabled .vantage.enabled }}{{ fail "a controller is a vantage already: turn vantage.enabled or controller.enabled off" }}{{ end }}
{{- if .etcd.enabled }}{{ range .controllers }}{{ if not (and .etcdPort .peerPort) }}{{ fail "with etcd.enabled, each of `controllers` needs etcdPort and peerPort" }}{{ end }}{{ end }}{{ end }}
{{- end }}
{{- if and .dashboard.enabled (not .controller.enabled) }}{{ fail "dashboard.enabled needs controller.enabled: it reads that controller's volume" }}{{ end }}
{{- if and .newStorageClass (not (and .storageClass .newStorageClass.provisioner)) }}{{ fail "newStorageClass needs its provisioner, and its name in storageClass" }}{{ end }}
{{- if and .service.loadBalancerSourceRanges (ne .service.type "LoadBalancer") }}{{ fail "service.loadBalancerSourceRanges needs service.type LoadBalancer" }}{{ end }}
{{- end }}
