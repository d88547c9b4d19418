# The image contains only the daemons and their shared libraries, with no shell or package manager. `stage.sh` fills
# ./image from a local build, so no base image is fetched. The libraries come from the build machine: rebuild the image
# after its security updates.
FROM scratch
COPY image/ /
USER 10001:10001
CMD ["/usr/bin/warifu-node", "--help"]
