cluster: west   # Argo CD sets this value in each cluster
domain: example.com
image: registry.example/shop:1.0
