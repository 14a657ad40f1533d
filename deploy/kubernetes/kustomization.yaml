# kubectl apply -k deploy/kubernetes
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [namespace.yaml, settings.yaml, workers.yaml, archiver.yaml, console.yaml, operator.yaml, network.yaml]
images:
  # Set newName to the image in your registry, and preferably add its digest.
  - {name: seatwarden, newName: seatwarden}
