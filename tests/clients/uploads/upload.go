//go:build go1.27

// Uploads a video as the documentation of mime/multipart tells: URL TOKEN TITLE FILE. The body goes through a pipe,
// so its length is not known.
package main

import (
	"io"
	"log"
	"mime/multipart"
	"net/http"
	"os"
)

func write(form *multipart.Writer, token, title, path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	if err := form.WriteField("token", token); err != nil {
		return err
	}
	if err := form.WriteField("title", title); err != nil {
		return err
	}
	part, err := form.CreateFormFile("data", "clip.mp4")
	if err != nil {
		return err
	}
	if _, err := io.Copy(part, file); err != nil {
		return err
	}
	return form.Close()
}

func main() {
	body, pipe := io.Pipe()
	form := multipart.NewWriter(pipe)
	go func() { pipe.CloseWithError(write(form, os.Args[2], os.Args[3], os.Args[4])) }()
	answer, err := http.Post(os.Args[1], form.FormDataContentType(), body)
	if err != nil {
		log.Fatal(err)
	}
	defer answer.Body.Close()
	if _, err := io.Copy(os.Stdout, answer.Body); err != nil {
		log.Fatal(err)
	}
}
