FROM nginx
COPY nginx.conf /
