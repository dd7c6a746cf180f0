# The least that a cluster needs: an image, and a bucket with its keys.
image:
  repository: registry.example/yin
s3:
  bucket: videos
  existingSecret: yin-s3
