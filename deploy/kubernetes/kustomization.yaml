# kubectl apply -k deploy/kubernetes
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: seatwarden
resources: [namespace.yaml, workers.yaml, archiver.yaml, console.yaml, operator.yaml, network.yaml]
images:
  # The image in your registry. Give each build a new tag, or nothing is replaced.
  - {name: seatwarden, newName: seatwarden, newTag: local}
# Each name gets a hash of the content, so applying a change replaces the pods. A ConfigMap that is
# edited in place reaches them up to a minute later, when a reload has already loaded the old files.
configMapGenerator:
  - name: seatwarden
    envs: [settings.env]
  - name: seatwarden-policies
    # List every file, such as [policies/house.yaml].
    files: []
